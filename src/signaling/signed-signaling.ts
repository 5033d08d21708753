// Signs the signals between thin clients and members. All clients share the key that encrypts those
// signals, so encryption alone would let one client pose as a member, or as another client.
//
// Members sign with a key that is derived from the secret. A client signs with a key that its page
// generates, and every signal names that `pageKey`. The signals carry the fingerprints and keys of
// a connection, so its two ends are a member and that page, on every route.
import { VERSION } from '../base/build.ts'
import { EMPTY, fromBase64, toBase64, utf8 } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import type { ReplicaId } from '../base/ids.ts'
import { ECDSA, memberPrivateKey } from './member-key.ts'
import { parseNegotiation } from './parse-signal.ts'
import type { Goodbye, Signal } from './signal.ts'
import type { MemberSignaling } from './signaling.ts'
import { uncaught } from './uncaught.ts'

/** What one end of the handshake does with its signals. */
interface Signer {
  sign(signal: Signal): Promise<Signal>
  accepts(signal: Signal): Promise<boolean>
}

/** Wraps a member's signaling on the clients' topic. `seed` is `SecretKeys.memberSeed`. */
export function signedByMember(signaling: MemberSignaling, seed: Uint8Array): MemberSignaling {
  // Most ensembles have no clients, so the key is derived only for the first one.
  let key: Promise<CryptoKey> | undefined
  return new SignedSignaling(signaling, {
    sign: async (signal) => {
      key ??= memberPrivateKey(seed)
      return signed(signal, await key)
    },
    // Anybody may ask for members. The answer is valid only for the `pageKey` in the question.
    accepts: async (signal) => signal.kind === 'seek' || isSignedBy(signal, fromBase64(signal.pageKey ?? '') ?? EMPTY),
  })
}

/** Wraps a thin client's signaling. It passes on only what a member has signed for this page. */
export function signedByClient(signaling: MemberSignaling, memberKey: Uint8Array): MemberSignaling {
  const page = newPageKey()
  return new SignedSignaling(signaling, {
    sign: async (signal) => {
      const { pageKey, privateKey } = await page
      return signed({ ...signal, pageKey }, privateKey)
    },
    accepts: async (signal) => {
      // A client never connects to an older member, and only reports it. Such a one may not sign.
      if (signal.kind === 'here' && (signal.version ?? 0) < VERSION) return true
      return signal.pageKey === (await page).pageKey && isSignedBy(signal, memberKey)
    },
  })
}

async function newPageKey(): Promise<{ readonly pageKey: string; readonly privateKey: CryptoKey }> {
  const { publicKey, privateKey } = await crypto.subtle.generateKey(ECDSA, false, ['sign', 'verify'])
  return { pageKey: toBase64(new Uint8Array(await crypto.subtle.exportKey('raw', publicKey))), privateKey }
}

/**
 * Returns the text that is signed. It must stay the same in all releases, so that a client can
 * verify a newer member's version.
 */
function statementOf(signal: Signal): Uint8Array<ArrayBuffer> {
  const { kind, ensemble, from, version, pageKey } = signal
  const to = 'to' in signal ? signal.to : null
  // The receiver parses the step, which drops unknown fields and orders the others.
  const step = signal.kind === 'signal' ? [signal.attempt, parseNegotiation(signal.data)] : null
  return utf8(JSON.stringify(['tabkeeper client signal 1', kind, ensemble, from, to, version, pageKey, step]))
}

async function signed(signal: Signal, key: CryptoKey): Promise<Signal> {
  const signature = await crypto.subtle.sign(ECDSA, key, statementOf(signal))
  return { ...signal, signature: toBase64(new Uint8Array(signature)) }
}

/** Resolves with false for a wrong signature, and also for bytes that are no public key. */
function isSignedBy(signal: Signal, publicKey: Uint8Array): Promise<boolean> {
  const signature = fromBase64(signal.signature ?? '') ?? EMPTY
  return crypto.subtle
    .importKey('raw', new Uint8Array(publicKey), ECDSA, false, ['verify'])
    .then((key) => crypto.subtle.verify(ECDSA, key, signature, statementOf(signal)))
    .catch(swallow(false))
}

/** Signs outgoing signals, and drops the incoming ones that the signer refuses. Both keep order. */
class SignedSignaling implements MemberSignaling {
  readonly #inner: MemberSignaling
  readonly #signer: Signer
  /** The ends of the two promise chains of the current `join`, or null. */
  #joined: { out: Promise<void>; in: Promise<void> } | null = null

  constructor(inner: MemberSignaling, signer: Signer) {
    this.#inner = inner
    this.#signer = signer
  }

  join(topic: string, onSignal: (signal: Signal) => void, self: ReplicaId): Promise<void> {
    const joined = { out: Promise.resolve(), in: Promise.resolve() }
    this.#joined = joined
    const receive = (signal: Signal): void => {
      joined.in = joined.in
        .then(async () => {
          if ((await this.#signer.accepts(signal)) && this.#joined === joined) onSignal(signal)
        })
        .catch(uncaught)
    }
    return this.#inner.join(topic, receive, self)
  }

  send(signal: Signal, to?: ReplicaId): void {
    const joined = this.#joined
    if (joined === null) return
    joined.out = joined.out
      .then(async () => {
        const made = await this.#signer.sign(signal)
        if (this.#joined === joined) this.#inner.send(made, to)
      })
      .catch(uncaught)
  }

  prepare(signal: Goodbye): Promise<void> {
    return this.#inner.prepare(signal)
  }

  leave(): void {
    this.#joined = null
    this.#inner.leave()
  }
}
