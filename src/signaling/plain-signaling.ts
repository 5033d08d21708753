import type { ReplicaId } from '../base/ids.ts'
import { parseSignal } from './parse-signal.ts'
import type { Signal } from './signal.ts'
import type { MemberSignaling, Signaling } from './signaling.ts'

/**
 * Sends signals unencrypted, for an ensemble without a secret. Every process that the underlying
 * transport (`medium`) reaches can read them, and may become a member.
 */
export class PlainSignaling implements MemberSignaling {
  onreach: (() => void) | null = null
  readonly #medium: Signaling

  constructor(medium: Signaling) {
    this.#medium = medium
  }

  join(topic: string, onSignal: (signal: Signal) => void, self: ReplicaId): Promise<void> {
    const receive = (value: unknown): void => {
      const signal = parseSignal(value)
      if (signal !== null) onSignal(signal)
    }
    this.#medium.onreach = () => this.onreach?.()
    return this.#medium.join(topic, receive, self)
  }

  send(signal: Signal, to?: ReplicaId): void {
    this.#medium.send(signal, to)
  }

  async prepare(): Promise<void> {}

  leave(): void {
    this.#medium.leave()
  }
}
