import type { ReplicaId } from '../base/ids.ts'
import type { Envelope } from './signal.ts'
import type { Signaling } from './signaling.ts'
import { attempt } from './uncaught.ts'

/**
 * How many negotiation steps (WebRTC offers, answers and ICE candidates) are remembered, so that
 * one that arrives over several transports is passed on only once.
 */
const REMEMBERED = 1024

/** Combines several signaling transports ("media") into one, which sends and receives on all. */
export class SeveralSignalings implements Signaling {
  onreach: (() => void) | null = null
  readonly #media: readonly Signaling[]
  /** The negotiation steps that were already passed on, as JSON, oldest first. */
  readonly #passed = new Set<string>()
  /**
   * The transports that have finished joining. Nothing is sent on the others yet, because a
   * transport that the application supplies may not expect a `send` before its `join` has resolved.
   * Null before `join` and after `leave`.
   */
  #ready: Set<Signaling> | null = null

  constructor(media: readonly Signaling[]) {
    this.#media = media
  }

  async join(topic: string, onSignal: (signal: Envelope) => void, self: ReplicaId): Promise<void> {
    const receive = (signal: Envelope): void => {
      // Only negotiation steps (kind `signal`) need deduplication. Other messages are idempotent,
      // or are encrypted and have a sequence number.
      if (signal.kind !== 'signal' || this.#isNew(JSON.stringify(signal))) onSignal(signal)
    }
    for (const medium of this.#media) medium.onreach = () => this.onreach?.()
    const ready = new Set<Signaling>()
    this.#ready = ready
    let joined = false
    const joining = this.#media.map(async (medium) => {
      await medium.join(topic, receive, self)
      // `leave` was called while this transport was joining, and may have had no effect on it.
      if (this.#ready === null) return attempt(() => medium.leave())
      ready.add(medium)
      if (joined && this.#ready === ready) this.onreach?.()
    })
    // One transport is enough. Others may be waiting for an unreachable server; `onreach` is called
    // when they are ready.
    await Promise.any(joining).catch(({ errors }: AggregateError) => {
      throw errors[0]
    })
    joined = true
  }

  send(signal: Envelope, to?: ReplicaId): void {
    for (const medium of this.#ready ?? []) attempt(() => medium.send(signal, to))
  }

  leave(): void {
    this.#ready = null
    for (const medium of this.#media)
      attempt(() => {
        medium.onreach = null
        medium.leave()
      })
    this.#passed.clear()
  }

  #isNew(step: string): boolean {
    if (this.#passed.has(step)) return false
    this.#passed.add(step)
    const oldest = this.#passed.keys().next()
    if (this.#passed.size > REMEMBERED && !oldest.done) this.#passed.delete(oldest.value)
    return true
  }
}
