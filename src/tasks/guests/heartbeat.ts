import type { Clock } from '../../client/clock.ts'
import type { GuestChannel } from './guest-channel.ts'

/** In milliseconds. */
const PING_EVERY = 1000
/** A guest is silent when it has sent nothing after this many consecutive pings. */
const SILENT_AFTER = 3

/**
 * Pings a guest, and detects when it stops answering. It counts pings instead of time, so that a
 * suspension of the serving page does not look like the guest's silence.
 */
export class Heartbeat {
  /** The number of consecutive pings after which the guest has sent nothing. */
  missed = 0
  /** Stops the pings. */
  stop = (): void => undefined
  readonly #onChange: () => void

  /** `onChange` is called when `isSilent` has changed. */
  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  get isSilent(): boolean {
    return this.missed >= SILENT_AFTER
  }

  start(clock: Clock, channel: Pick<GuestChannel<never, never>, 'ping' | 'wasHeard'>, expectsAnswers: boolean): void {
    channel.wasHeard = false
    channel.ping()
    this.stop = clock.after(PING_EVERY, () => {
      if (channel.wasHeard || !expectsAnswers) this.heard()
      else if (++this.missed === SILENT_AFTER) this.#onChange()
      this.start(clock, channel, expectsAnswers)
    })
  }

  heard(): void {
    const wasSilent = this.isSilent
    this.missed = 0
    if (wasSilent) this.#onChange()
  }
}
