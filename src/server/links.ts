import { type BinaryReceiver, CLOSE, type Line } from './line.ts'
import type { Peers } from './peers.ts'
import type { Refusals } from './refusals.ts'
import { Throttle } from './throttle.ts'

/**
 * Backpressure: while more bytes than this are queued for one end of a link, the other end is
 * paused.
 */
const BUFFERED_BYTES_MAX = 256 * 1024

const SPLIT = 'the ends of a link have reached different processes; the load balancer must hash the route'

interface End {
  readonly line: Line
  readonly throttle: Throttle
  peer: End | null
}

/**
 * Relays links between members that cannot connect directly, by pairing their WebSockets. What one
 * end sends is forwarded to the other end unread; the members encrypt it end to end.
 */
export class SignalLinks {
  readonly #bytesPerSecond: number
  readonly #refusals: Refusals
  /** The other processes of this signaling server, if it has several. */
  #peers: Peers | null = null
  /** The ends that are waiting for their other end, by link id. */
  readonly #waiting = new Map<string, End>()
  /** The number of paired links. */
  open = 0
  /** The bytes that all links have forwarded, in both directions. */
  relayedBytes = 0

  /** `bytesPerSecond` limits what one end may send. A faster end is throttled. */
  constructor(bytesPerSecond: number, refusals: Refusals) {
    this.#bytesPerSecond = bytesPerSecond
    this.#refusals = refusals
  }

  /**
   * Closes a waiting end if its other end waits at a different process of this server, because the
   * two would never be paired.
   */
  detectSplits(peers: Peers): void {
    this.#peers = peers
    peers.listen((message) => {
      // A process broadcasts `linkWaits` for each end that waits there. A process that has the
      // other end replies `linkSplit`, and both close their end.
      if (message.type !== 'linkWaits' && message.type !== 'linkSplit') return
      const { type, id } = message
      const end = this.#waiting.get(id)
      if (end === undefined) return
      this.#waiting.delete(id)
      if (type === 'linkWaits') peers.send({ type: 'linkSplit', id })
      this.#refusals.count('splitLink')
      this.#refusals.report('splitLink', `A link is refused: ${SPLIT} (nginx: hash $arg_route consistent).`)
      end.line.close(CLOSE.tryLater, SPLIT)
    })
  }

  /** Makes the connection one end of the link with this id, which both ends have agreed on. */
  join(id: string, line: Line): BinaryReceiver {
    const peer = this.#waiting.get(id) ?? null
    const end: End = { line, throttle: new Throttle(this.#bytesPerSecond, line), peer }
    if (peer === null) {
      this.#waiting.set(id, end)
      this.#peers?.send({ type: 'linkWaits', id })
    } else {
      this.#waiting.delete(id)
      this.open += 1
      peer.peer = end
      for (const one of [end, peer]) one.line.send('{"type":"linked"}')
    }
    const counted = (data: Uint8Array): boolean => {
      if (end.peer !== null) this.relayedBytes += data.length
      return pass(end, data)
    }
    return { pass: counted, closed: () => this.#closed(id, end) }
  }

  #closed(id: string, end: End): void {
    if (this.#waiting.get(id) === end) this.#waiting.delete(id)
    end.throttle.stop()
    const { peer } = end
    if (peer === null) return
    end.peer = null
    // Both ends get here, and only the first one must close the link. For the second one, the first
    // has already cleared its `peer`.
    if (peer.peer === null) return
    this.open -= 1
    peer.throttle.stop()
    // Resume first, because a paused connection would not notice that it is closed.
    peer.line.resume()
    peer.line.close(CLOSE.normal, 'the other end has closed')
  }
}

/**
 * Forwards a message to the other end. Returns false, which is a protocol violation, if the other
 * end has not joined yet.
 */
function pass({ peer, throttle }: End, data: Uint8Array): boolean {
  if (peer === null) return false
  const { line } = peer
  throttle.passed(data.length)
  line.send(data, () => {
    if (line.unsentBytes() <= BUFFERED_BYTES_MAX / 2) throttle.release()
  })
  if (line.unsentBytes() > BUFFERED_BYTES_MAX) throttle.hold()
  return true
}
