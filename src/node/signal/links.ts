import type { WebSocket } from 'ws'
import { dismiss } from '../net/admission.ts'
import { Throttle } from '../net/throttle.ts'

/** If more bytes than this wait for one end of a link, the other end is not read. */
const BUFFERED_BYTES_MAX = 256 * 1024

/** One end of a link: a connection that asked to be joined with another one. */
export interface LinkEnd {
  /** Passes a message on. False: there is no other end yet. */
  pass(data: Uint8Array): boolean
}

/**
 * Joins connections in pairs, for members that find no direct way to each other. What one end sends
 * goes to the other end, unread: members encrypt it for each other.
 */
export class SignalLinks {
  readonly #bytesPerSecond: number
  /** Ends whose other end has not come yet. */
  readonly #waiting = new Map<string, End>()
  #open = 0

  /** `bytesPerSecond`: what one end may send. A faster one is read more slowly. */
  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** The number of pairs. */
  get open(): number {
    return this.#open
  }

  /** The connection becomes one end of the link with this id, which both ends have agreed on. */
  join(id: string, socket: WebSocket): LinkEnd {
    const end = new End(socket, new Throttle(this.#bytesPerSecond, socket))
    const other = this.#waiting.get(id)
    socket.on('close', () => {
      if (this.#waiting.get(id) === end) this.#waiting.delete(id)
    })
    if (other === undefined) {
      this.#waiting.set(id, end)
      return end
    }
    this.#waiting.delete(id)
    this.#open += 1
    let isOpen = true
    for (const [one, peer] of [
      [end, other],
      [other, end],
    ] as const) {
      one.peer = peer
      one.socket.on('close', () => {
        if (isOpen) this.#open -= 1
        isOpen = false
        one.throttle.stop()
        peer.throttle.stop()
        // A paused connection would not notice its end.
        peer.socket.resume()
        dismiss(peer.socket, 1000, 'the other end has closed')
      })
      one.socket.send('{"type":"linked"}')
    }
    return end
  }
}

class End implements LinkEnd {
  readonly socket: WebSocket
  readonly throttle: Throttle
  peer: End | null = null

  constructor(socket: WebSocket, throttle: Throttle) {
    this.socket = socket
    this.throttle = throttle
  }

  pass(data: Uint8Array): boolean {
    const to = this.peer?.socket
    if (to === undefined) return false
    this.throttle.passed(data.length)
    to.send(data, { binary: true }, () => {
      if (to.bufferedAmount <= BUFFERED_BYTES_MAX / 2) this.throttle.release()
    })
    if (to.bufferedAmount > BUFFERED_BYTES_MAX) this.throttle.hold()
    return true
  }
}
