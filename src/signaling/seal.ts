import { concat, fromBase64, fromUtf8, toBase64, toHex, utf8 } from '../base/bytes.ts'
import type { ReplicaId } from '../base/ids.ts'
import { BOX_LENGTH_MAX, parseSignal } from './parse-signal.ts'
import type { SealedSignal, Signal } from './signal.ts'

export interface SealParts {
  readonly key: CryptoKey
  readonly topic: string
  readonly self: ReplicaId
  readonly subtle: SubtleCrypto
  /** Fills `into` with random bytes. */
  readonly random: (into: Uint8Array<ArrayBuffer>) => Uint8Array<ArrayBuffer>
}

export type Opened =
  | { readonly kind: 'signal'; readonly signal: Signal }
  /**
   * Sent by this replica itself, addressed to another replica, or addressed to this replica before
   * its page was reloaded.
   */
  | { readonly kind: 'notOurs' }
  /** A duplicate, too old for the replay window, or from an earlier incarnation of its sender. */
  | { readonly kind: 'replayed' }
  /** Authentic, but not a signal that this version knows. A newer version may have sent it. */
  | { readonly kind: 'unknown' }
  /** Not encrypted with the secret, or encrypted for another topic, sender or receiver. */
  | { readonly kind: 'forged' }

/**
 * The signals that stay true forever: that a replica has shut down, and that a session has ended.
 * Replaying them is harmless, so they have no sequence number (`n` is 0). They can therefore be
 * encrypted long before they are sent.
 */
const LASTING: ReadonlySet<string> = new Set(['bye', 'sessionEnded'] satisfies Signal['kind'][])

const NONCE_BYTES = 12
/** How many senders are remembered. */
const PEERS_MAX = 4096
/** The size of the replay window: how many sequence numbers, up to the highest, are remembered. */
const WINDOW = 512

/**
 * The latest known run of another replica. `incarnation` grows with each restart, and so orders the
 * runs. `life` is the run's random id (see Seal).
 */
interface PeerRun {
  readonly incarnation: number
  readonly life: string
  readonly seen: ReplayWindow
}

/**
 * Encrypts ("seals") and decrypts ("opens") signals, the messages that replicas exchange to find
 * and connect to each other. It uses AES-256-GCM with a random nonce for each signal. Topic, sender
 * and receiver are authenticated. To prevent replays, each signal also contains:
 *
 * - `life`, a random id that the sender generates each time it starts;
 * - `n`, the signal's sequence number within that `life`, so that no signal is accepted twice;
 * - `toLife`, the receiver's `life` unless the signal is a broadcast, so that a restarted replica
 *   does not accept signals that were meant for its earlier run.
 */
export class Seal {
  readonly #parts: SealParts
  readonly #life: string
  readonly #peers = new Map<ReplicaId, PeerRun>()
  #count = 0

  constructor(parts: SealParts) {
    this.#parts = parts
    this.#life = toHex(parts.random(new Uint8Array(16)))
  }

  /**
   * Encrypts a signal. Returns null if the signal is addressed to a replica from which nothing has
   * arrived yet. That replica's `life` is then unknown, so it would reject the signal.
   */
  async seal(signal: Signal): Promise<SealedSignal | null> {
    const { key, self: from, subtle, random } = this.#parts
    const to = 'to' in signal ? signal.to : null
    const toLife = to === null ? null : this.#peers.get(to)?.life
    if (toLife === undefined) return null
    const n = LASTING.has(signal.kind) ? 0 : ++this.#count
    const nonce = random(new Uint8Array(NONCE_BYTES))
    const text = utf8(JSON.stringify({ life: this.#life, toLife, n, signal }))
    const terms = { name: 'AES-GCM', iv: nonce, additionalData: this.#bound(from, to) }
    const sealed = new Uint8Array(await subtle.encrypt(terms, key, text))
    return { kind: 'sealed', from, to, box: toBase64(concat([nonce, sealed])) }
  }

  async open({ from, to, box }: SealedSignal): Promise<Opened> {
    const { key, self, subtle } = this.#parts
    if (from === self || (to !== null && to !== self)) return { kind: 'notOurs' }
    const bytes = box.length > BOX_LENGTH_MAX ? null : fromBase64(box)
    if (bytes === null || bytes.length <= NONCE_BYTES) return { kind: 'forged' }
    const terms = { name: 'AES-GCM', iv: bytes.subarray(0, NONCE_BYTES), additionalData: this.#bound(from, to) }
    let value: unknown
    try {
      value = JSON.parse(fromUtf8(new Uint8Array(await subtle.decrypt(terms, key, bytes.subarray(NONCE_BYTES)))))
    } catch {
      return { kind: 'forged' }
    }
    return this.#check(value, from, to)
  }

  /** Validates a decrypted signal, and checks that it is not a replay. */
  #check(value: unknown, from: ReplicaId, to: ReplicaId | null): Opened {
    const inside = inner(value)
    const signal = parseSignal(inside?.signal)
    if (inside === null) return { kind: 'forged' }
    if (signal === null) return { kind: 'unknown' }
    if (signal.from !== from) return { kind: 'forged' }
    if (('to' in signal ? signal.to : null) !== to || (inside.n === 0) !== LASTING.has(signal.kind))
      return { kind: 'forged' }
    if (to !== null && inside.toLife !== this.#life) return { kind: 'notOurs' }
    const known = this.#peers.get(from)
    if (known !== undefined && signal.incarnation < known.incarnation) return { kind: 'replayed' }
    // A new `life` counts from 1 again, so it gets a new replay window.
    const peer =
      known?.life === inside.life
        ? known
        : { incarnation: signal.incarnation, life: inside.life, seen: new ReplayWindow() }
    if (inside.n > 0 && !peer.seen.isNew(inside.n)) return { kind: 'replayed' }
    // Move the peer to the end of the map, so that the least recently heard one is evicted first.
    this.#peers.delete(from)
    this.#peers.set(from, peer)
    const oldest = this.#peers.keys().next()
    if (this.#peers.size > PEERS_MAX && !oldest.done) this.#peers.delete(oldest.value)
    return { kind: 'signal', signal }
  }

  /** Returns the data that AES-GCM authenticates without encrypting it. */
  #bound(from: ReplicaId, to: ReplicaId | null): Uint8Array<ArrayBuffer> {
    return utf8(`tabkeeper signal 1\n${this.#parts.topic}\n${from}\n${to ?? '*'}`)
  }
}

/** The plaintext inside a sealed signal. */
interface Inner {
  readonly life: string
  readonly n: number
  readonly toLife: unknown
  readonly signal: unknown
}

function inner(value: unknown): Inner | null {
  if (typeof value !== 'object' || value === null) return null
  const { life, n, toLife, signal } = value as { readonly [field in keyof Inner]?: unknown }
  if (typeof life !== 'string' || !/^[0-9a-f]{32}$/.test(life)) return null
  if (typeof n !== 'number' || !Number.isInteger(n) || n < 0 || n > 0xffffffff) return null
  return { life, n, toLife, signal }
}

/**
 * A sliding window that detects replayed sequence numbers, which may arrive in any order. Each
 * number is new once. Numbers that are `WINDOW` or more below the highest one are never new.
 */
export class ReplayWindow {
  readonly #slots = new Uint32Array(WINDOW)
  #highest = 0

  /** Records `n`, from 1 to 2^32 - 1, and returns whether it is new. */
  isNew(n: number): boolean {
    if (n <= this.#highest - WINDOW || this.#slots[n % WINDOW] === n) return false
    this.#slots[n % WINDOW] = n
    this.#highest = Math.max(this.#highest, n)
    return true
  }
}
