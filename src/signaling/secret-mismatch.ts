import type { ReplicaId } from '../base/ids.ts'
import { parseEnvelope } from './parse-signal.ts'
import type { Knock } from './signal.ts'
import type { Signaling } from './signaling.ts'

export interface MismatchParts {
  readonly signaling: Signaling
  readonly topic: string
  readonly self: ReplicaId
  /** The public fingerprint of this process's secret, or null if it has none. */
  readonly tag: string | null
  /** Monotonic milliseconds. */
  readonly now: () => number
}

const NO_TAG = '0'.repeat(32)
/** The minimum interval between answers to knocks, in milliseconds. */
const ANSWER_EVERY = 2000

/**
 * Detects processes that use the same ensemble name with another secret. Members meet on a topic
 * derived from the secret, so a process with a wrong one would otherwise wait silently. Each
 * process therefore broadcasts a "knock" with its secret's public tag, on a topic derived from the
 * name alone. Anyone can forge a knock, so it proves nothing and only serves to warn the user.
 */
export class SecretMismatchDetector {
  readonly #parts: MismatchParts
  readonly #mismatch: () => void
  #answeredAt = Number.NEGATIVE_INFINITY

  /** `mismatch` is called for each knock of a process with another secret, or without one. */
  constructor(parts: MismatchParts, mismatch: () => void) {
    this.#parts = parts
    this.#mismatch = mismatch
  }

  async enter(): Promise<void> {
    const { signaling, topic, self } = this.#parts
    signaling.onreach = () => signaling.send(this.#knock())
    await signaling.join(
      topic,
      (value) => this.#receive(parseEnvelope(value)?.kind === 'knock' ? (value as Knock) : null),
      self,
    )
    signaling.send(this.#knock())
  }

  leave(): void {
    this.#parts.signaling.leave()
  }

  #receive(knock: Knock | null): void {
    if (knock === null || knock.from === this.#parts.self || knock.tag === this.#knock().tag) return
    const now = this.#parts.now()
    if (now - this.#answeredAt >= ANSWER_EVERY) {
      this.#answeredAt = now
      this.#parts.signaling.send(this.#knock())
    }
    this.#mismatch()
  }

  #knock(): Knock {
    return { kind: 'knock', from: this.#parts.self, tag: this.#parts.tag ?? NO_TAG }
  }
}
