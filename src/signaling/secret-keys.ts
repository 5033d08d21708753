import { toHex, utf8 } from '../base/bytes.ts'

/**
 * The keys of an ensemble. All processes that know its name and its secret derive the same ones.
 */
export interface SecretKeys {
  /**
   * The master key: the secret itself if it was passed as bytes, or 32 bytes derived from it if it
   * is a password. All other keys are derived from the master key and the ensemble's name.
   */
  readonly root: Uint8Array<ArrayBuffer>
  /** The topic on which members exchange signals. It reveals neither the name nor the secret. */
  readonly topic: string
  /** Encrypts signals. AES-GCM, not extractable. */
  readonly signals: CryptoKey
  /** Encrypts the log that signaling servers store. AES-GCM, not extractable. */
  readonly log: CryptoKey
  /** The key by which the two ends of a new link prove that they know the secret. */
  readonly link: Uint8Array<ArrayBuffer>
  /**
   * The 32-byte key for thin clients, which are pages with a session but no replica. A page that
   * has only this key cannot become a member, because none of the other keys can be derived from
   * it.
   */
  readonly client: Uint8Array<ArrayBuffer>
  /**
   * The 48 bytes from which members derive the key pair that identifies them to thin clients (see
   * member-key.ts).
   */
  readonly memberSeed: Uint8Array<ArrayBuffer>
  /** A public fingerprint of the secret, by which members detect that their secrets differ. */
  readonly tag: string
}

/** The PBKDF2 iterations. They make each password guess cost some tenths of a second. */
const ITERATIONS = 600_000

/**
 * Derives the keys. `secret` is a password, which goes through PBKDF2 first (some tenths of a
 * second), or at least 16 random bytes, which are used as they are. Each key is derived from the
 * result by HKDF-SHA-256, with the ensemble's name as salt and its own label.
 */
export async function deriveSecretKeys(
  secret: string | Uint8Array,
  name: string,
  subtle: SubtleCrypto,
): Promise<SecretKeys> {
  const root = typeof secret === 'string' ? await ofPassword(secret, name, subtle) : new Uint8Array(secret)
  const key = await subtle.importKey('raw', root, 'HKDF', false, ['deriveBits', 'deriveKey'])
  const terms = (label: string) => ({
    name: 'HKDF',
    hash: 'SHA-256',
    salt: utf8(`tabkeeper room\n${name}`),
    info: utf8(`tabkeeper 1 ${label}`),
  })
  const bytes = async (label: string, length: number) =>
    new Uint8Array(await subtle.deriveBits(terms(label), key, length * 8))
  const sealing = (label: string) =>
    subtle.deriveKey(terms(label), key, { name: 'AES-GCM', length: 256 }, false, ['encrypt', 'decrypt'])
  const [topic, link, client, memberSeed, tag, signals, log] = await Promise.all([
    bytes('topic', 16),
    bytes('link', 32),
    bytes('client', 32),
    bytes('member', 48),
    bytes('tag', 16),
    sealing('signals'),
    sealing('log'),
  ])
  return { root, topic: toHex(topic), signals, log, link, client, memberSeed, tag: toHex(tag) }
}

/**
 * Derives the keys by which thin clients and members find each other, from the ensemble's `client`
 * key. The name is prefixed, so a process that passes the client key as an ordinary secret derives
 * different keys, and finds no members.
 */
export const deriveClientKeys = (client: Uint8Array, name: string, subtle: SubtleCrypto): Promise<SecretKeys> =>
  deriveSecretKeys(client, `clients of\n${name}`, subtle)

async function ofPassword(password: string, name: string, subtle: SubtleCrypto): Promise<Uint8Array<ArrayBuffer>> {
  const key = await subtle.importKey('raw', utf8(password.normalize('NFC')), 'PBKDF2', false, ['deriveBits'])
  const salt = utf8(`tabkeeper password\n${name}`)
  const terms = { name: 'PBKDF2', hash: 'SHA-256', salt, iterations: ITERATIONS }
  return new Uint8Array(await subtle.deriveBits(terms, key, 256))
}
