import { LIMITS } from '../base/limits.ts'
import type { ByteChannel } from './byte-channel.ts'
import { Assembler, FrameQueue } from './framing.ts'

/** Supplies the messages for PulledLinks, and decides which one is next for each peer. */
export interface MessageSource<P> {
  /** The peers that may have pending messages. PulledLinks removes each one that it visits. */
  readonly ready: Set<P>
  next(peer: P): Uint8Array | null
}

interface Pulled {
  readonly link: ByteChannel
  readonly frames: FrameQueue
}

/**
 * Sends to a set of peers with backpressure: a message is pulled from the source only when its link
 * has space. This keeps the data in flight small, and lets the source reorder the messages that are
 * still pending. Messages that are sent together share frames, the size-limited units of a link.
 * Used to relay the messages that applications send between pages.
 */
export class PulledLinks<P> {
  readonly #bytesMax: number
  readonly #links = new Map<P, Pulled>()

  /** `bytesMax` limits the bytes in flight on each link. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Adds a peer's link. Returns a function that reassembles its incoming frames into messages. */
  add(peer: P, link: ByteChannel): (frame: Uint8Array) => readonly Uint8Array[] {
    const assembler = new Assembler()
    this.#links.set(peer, { link, frames: new FrameQueue(LIMITS.frameBytesMax) })
    return (frame) => assembler.take(frame)
  }

  get(peer: P): ByteChannel | undefined {
    return this.#links.get(peer)?.link
  }

  remove(peer: P): void {
    this.#links.delete(peer)
  }

  /** Sends as many of the source's messages as the links have space for. */
  send(source: MessageSource<P>): void {
    for (const peer of source.ready) {
      source.ready.delete(peer)
      const pulled = this.#links.get(peer)
      if (pulled !== undefined) this.#send(source, peer, pulled)
    }
  }

  #send(source: MessageSource<P>, peer: P, { link, frames }: Pulled): void {
    while (link.bufferedBytes < this.#bytesMax) {
      while (frames.bytes < LIMITS.frameBytesMax) {
        const message = source.next(peer)
        if (message === null) break
        frames.push(message)
      }
      const frame = frames.next()
      if (frame === null) return
      link.send(frame)
    }
  }
}
