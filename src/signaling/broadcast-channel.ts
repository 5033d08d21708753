import { parseEnvelope } from './parse-signal.ts'
import type { Envelope } from './signal.ts'
import type { Signaling } from './signaling.ts'

/**
 * A {@link Signaling} transport between the pages of one origin in one browser, based on
 * `BroadcastChannel`. It needs no server, and delivers within a few milliseconds. This is the
 * default transport.
 */
export class BroadcastChannelSignaling implements Signaling {
  #channel: BroadcastChannel | null = null

  /** Leaves the current topic, if any, and passes every valid signal of `topic` to `onSignal`. */
  async join(topic: string, onSignal: (signal: Envelope) => void): Promise<void> {
    this.leave()
    const channel = new BroadcastChannel(`tabkeeper:${topic}`)
    channel.onmessage = ({ data }: MessageEvent<unknown>) => {
      const signal = parseEnvelope(data)
      if (signal !== null) onSignal(signal)
    }
    this.#channel = channel
  }

  /** Broadcasts a signal to the other pages in the topic. Does nothing unless joined. */
  send(signal: Envelope): void {
    this.#channel?.postMessage(signal)
  }

  /** Leaves the topic, and closes the `BroadcastChannel`. Idempotent. */
  leave(): void {
    if (this.#channel === null) return
    this.#channel.onmessage = null
    this.#channel.close()
    this.#channel = null
  }
}
