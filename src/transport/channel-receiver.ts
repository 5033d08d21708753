import { LIMITS } from '../base/limits.ts'
import { DecodeError } from '../jute/reader.ts'
import { isStreamMark, mayOvertake } from './channel-sender.ts'

/**
 * Restores the sending order of messages that arrive on the two channels of a link between
 * replicas: `control`, and `bulk` for large transfers such as snapshots. The sender uses one
 * channel at a time. Before it switches to the other, it sends a *mark* on the channel that it
 * leaves. Heartbeats and relayed signaling messages (`mayOvertake`) need no order, and are
 * delivered immediately.
 */
export class ChannelReceiver {
  /** Which channel is being delivered: `bulk` if true, `control` if false. */
  #streaming = false
  /** Messages that arrived on a channel while the other one was being delivered. */
  readonly #held: { readonly control: Uint8Array[]; readonly bulk: Uint8Array[] } = { control: [], bulk: [] }
  #heldBytes = 0

  /**
   * Takes the messages that arrived on one channel, and returns those that can be delivered now.
   * Throws DecodeError if the out-of-order messages exceed the link's buffer limit.
   */
  take(channel: 'control' | 'bulk', messages: readonly Uint8Array[]): Uint8Array[] {
    const due: Uint8Array[] = []
    for (const message of messages) {
      if (channel === 'control' && mayOvertake(message)) due.push(message)
      else if ((channel === 'bulk') !== this.#streaming) this.#hold(channel, message)
      else if (isStreamMark(message)) this.#switchChannel(due)
      else due.push(message)
    }
    return due
  }

  #hold(channel: 'control' | 'bulk', message: Uint8Array): void {
    this.#heldBytes += message.length
    if (this.#heldBytes > LIMITS.linkQueueBytesMax) throw new DecodeError('too many bytes before their turn')
    // A copy, because a view of a few bytes would keep its whole frame in memory.
    this.#held[channel].push(message.slice())
  }

  /**
   * Handles a mark by switching to the other channel. Appends that channel's held messages to
   * `due`, and switches again at each further mark.
   */
  #switchChannel(due: Uint8Array[]): void {
    const at = { control: 0, bulk: 0 }
    this.#streaming = !this.#streaming
    for (;;) {
      const channel = this.#streaming ? 'bulk' : 'control'
      const message = this.#held[channel][at[channel]]
      if (message === undefined) break
      at[channel] += 1
      this.#heldBytes -= message.length
      if (isStreamMark(message)) this.#streaming = !this.#streaming
      else due.push(message)
    }
    this.#held.control.splice(0, at.control)
    this.#held.bulk.splice(0, at.bulk)
  }
}
