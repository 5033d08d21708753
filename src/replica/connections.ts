import { concat } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import type { ConnectionId, ConnectionInfo, ServerOrder } from '../sessions/orders.ts'
import type { ClientPipe } from './api.ts'
import { provenKey } from './key-check.ts'

/** An event on a client's connection. The replica handles it in the next turn of its loop. */
export type ClientEvent =
  | { readonly kind: 'connected'; readonly connection: ConnectionId; readonly info: ConnectionInfo }
  | { readonly kind: 'frame'; readonly connection: ConnectionId; readonly bytes: Uint8Array }
  | { readonly kind: 'keyChecked'; readonly connection: ConnectionId; readonly key: string | null }
  | { readonly kind: 'disconnected'; readonly connection: ConnectionId }

interface Open {
  readonly pipe: ClientPipe
  /** The connection is closed if its replies in one turn exceed this many bytes. */
  readonly bytesMax: number
  waiting: Uint8Array<ArrayBuffer>[]
  bytes: number
}

/**
 * The client connections of one replica. Replies are buffered until the end of the turn (one
 * iteration of the replica's loop), or until any connection is closed. All replies for one client
 * are then sent as one frame.
 */
export class Connections {
  readonly #enqueue: (event: ClientEvent) => void
  readonly #open = new Map<ConnectionId, Open>()
  readonly #withReplies = new Set<ConnectionId>()
  #next = 1

  constructor(enqueue: (event: ClientEvent) => void) {
    this.#enqueue = enqueue
  }

  add(pipe: ClientPipe, info: ConnectionInfo): void {
    const connection = this.#next++
    // Only the clients in this replica's own page and worker have no limit.
    const own = info.from === 'page' || info.from === 'worker'
    const bytesMax = own ? Number.POSITIVE_INFINITY : LIMITS.linkQueueBytesMax
    this.#open.set(connection, { pipe, bytesMax, waiting: [], bytes: 0 })
    this.#enqueue({ kind: 'connected', connection, info })
    pipe.onframe = (bytes) => this.#enqueue({ kind: 'frame', connection, bytes })
    pipe.onclose = () => {
      if (this.#open.delete(connection)) this.#enqueue({ kind: 'disconnected', connection })
    }
  }

  has(connection: ConnectionId): boolean {
    return this.#open.has(connection)
  }

  /**
   * Executes a command of the state machine: sends a reply, closes a connection, or verifies a
   * signature. With the signature, a client proves that it owns a key that ACLs can name. Verifying
   * is asynchronous, so the result comes back as the event `keyChecked`.
   */
  carryOut(order: Exclude<ServerOrder, { kind: 'requested' | 'sync' | 'olderClientRefused' | 'treeFull' }>): void {
    const { connection } = order
    if (order.kind === 'reply') this.#reply(connection, order.frame)
    else if (order.kind === 'closeConnection') this.close(connection)
    else void provenKey(order.proof).then((key) => this.#enqueue({ kind: 'keyChecked', connection, key }))
  }

  #reply(connection: ConnectionId, frame: Uint8Array<ArrayBuffer>): void {
    const open = this.#open.get(connection)
    if (open === undefined) return
    open.waiting.push(frame)
    open.bytes += frame.length
    this.#withReplies.add(connection)
    // The state machine limits the size of the replies to each incoming frame. A client may send
    // many frames in one turn, so their total needs this second limit.
    if (open.bytes <= open.bytesMax) return
    open.waiting = []
    this.close(connection)
  }

  flush(): void {
    for (const connection of this.#withReplies) {
      const open = this.#open.get(connection)
      if (open === undefined || open.waiting.length === 0) continue
      const frames = open.waiting
      open.waiting = []
      open.bytes = 0
      open.pipe.send(frames.length === 1 ? (frames[0] as Uint8Array<ArrayBuffer>) : concat(frames))
    }
    this.#withReplies.clear()
  }

  /** Sends the buffered replies, then closes the connection. */
  close(connection: ConnectionId): void {
    this.flush()
    const open = this.#open.get(connection)
    if (open === undefined) return
    this.#open.delete(connection)
    open.pipe.onclose = null
    open.pipe.close()
    this.#enqueue({ kind: 'disconnected', connection })
  }

  closeAll(): void {
    for (const connection of [...this.#open.keys()]) this.close(connection)
  }
}
