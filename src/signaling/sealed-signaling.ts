import type { ReplicaId } from '../base/ids.ts'
import { parseEnvelope } from './parse-signal.ts'
import { Seal, type SealParts } from './seal.ts'
import type { Goodbye, SealedSignal, Signal } from './signal.ts'
import type { MemberSignaling, Signaling } from './signaling.ts'
import { uncaught } from './uncaught.ts'

/**
 * Wraps a transport (`medium`) for *signals*, the messages by which members find and connect to
 * each other, and encrypts ("seals") them with the ensemble's secret. Their order is preserved
 * although encryption is asynchronous. Only a signal that was encrypted in advance by `prepare` may
 * overtake others.
 */
export class SealedSignaling implements MemberSignaling {
  onreach: (() => void) | null = null
  readonly #medium: Signaling
  readonly #parts: Pick<SealParts, 'key' | 'subtle' | 'random'>
  readonly #forged: () => void
  /**
   * The state of the current `join`, or null. `out` and `in` are the ends of two promise chains,
   * which keep the outgoing and the incoming signals in order.
   */
  #joined: { readonly seal: Seal; out: Promise<void>; in: Promise<void> } | null = null
  /** The signals that `prepare` has encrypted in advance, by their JSON. */
  readonly #prepared = new Map<string, SealedSignal>()

  /** `forged` is called for each incoming signal that was not encrypted with the secret. */
  constructor(medium: Signaling, parts: Pick<SealParts, 'key' | 'subtle' | 'random'>, forged: () => void) {
    this.#medium = medium
    this.#parts = parts
    this.#forged = forged
  }

  async join(topic: string, onSignal: (signal: Signal) => void, self: ReplicaId): Promise<void> {
    this.leave()
    const seal = new Seal({ ...this.#parts, topic, self })
    const joined = { seal, out: Promise.resolve(), in: Promise.resolve() }
    this.#joined = joined
    this.#medium.onreach = () => this.onreach?.()
    await this.#medium.join(
      topic,
      (value) => {
        const envelope = parseEnvelope(value)
        // Members encrypt all their signals, so anything else is forged.
        if (envelope?.kind !== 'sealed') return this.#forged()
        joined.in = next(joined.in, async () => {
          const opened = await seal.open(envelope)
          if (this.#joined !== joined) return
          if (opened.kind === 'signal') onSignal(opened.signal)
          else if (opened.kind === 'forged') this.#forged()
        })
      },
      self,
    )
  }

  send(signal: Signal, to?: ReplicaId): void {
    const joined = this.#joined
    if (joined === null) return
    const prepared = this.#prepared.get(JSON.stringify(signal))
    if (prepared !== undefined) return this.#medium.send(prepared, to)
    joined.out = next(joined.out, async () => {
      const sealed = await joined.seal.seal(signal)
      if (sealed !== null && this.#joined === joined) this.#medium.send(sealed, to)
    })
  }

  /**
   * Encrypts a shutdown signal in advance, so that `send` can pass it on synchronously. A page that
   * is closing has no time for asynchronous encryption.
   */
  async prepare(signal: Goodbye): Promise<void> {
    const joined = this.#joined
    const sealed = await joined?.seal.seal(signal)
    if (sealed && this.#joined === joined) this.#prepared.set(JSON.stringify(signal), sealed)
  }

  leave(): void {
    if (this.#joined === null) return
    this.#joined = null
    this.#prepared.clear()
    this.#medium.onreach = null
    this.#medium.leave()
  }
}

/** Chains `act` after `before`. An error is reported as uncaught, and does not break the chain. */
const next = (before: Promise<void>, act: () => Promise<void>): Promise<void> => before.then(act).catch(uncaught)
