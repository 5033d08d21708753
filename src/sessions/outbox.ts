import { PacketBatch } from '../jute/packets.ts'
import type { ConnectionId, ServerOrder } from './orders.ts'

export const NOTHING: readonly ServerOrder[] = Object.freeze([])

/**
 * Collects the commands (*orders*) that the ZooKeeper server logic produces during one call. The
 * server logic does no I/O itself: it returns the orders from `take` to its caller, which carries
 * them out. All packets for one connection are joined into one frame.
 */
export class Outbox {
  #orders: ServerOrder[] = []
  readonly #batches = new Map<ConnectionId, PacketBatch>()

  packet(connection: ConnectionId, packet: Uint8Array): void {
    const batch = this.#batches.get(connection)
    if (batch === undefined) this.#batches.set(connection, new PacketBatch().add(packet))
    else batch.add(packet)
  }

  /** Returns how many bytes were queued for this connection since the last `take`. */
  bytesFor(connection: ConnectionId): number {
    return this.#batches.get(connection)?.length ?? 0
  }

  order(order: ServerOrder): void {
    this.#orders.push(order)
  }

  /** Queues a request for the leader. Consecutive requests become one order. */
  request(bytes: Uint8Array): void {
    const last = this.#orders.at(-1)
    if (last?.kind === 'requested') last.requests.push(bytes)
    else this.#orders.push({ kind: 'requested', requests: [bytes] })
  }

  /** Closes a connection, after sending everything that is queued for it. */
  close(connection: ConnectionId, reason: string): void {
    this.#reply(connection)
    this.#orders.push({ kind: 'closeConnection', connection, reason })
  }

  #reply(connection: ConnectionId): void {
    const batch = this.#batches.get(connection)
    this.#batches.delete(connection)
    if (batch !== undefined) this.#orders.push({ kind: 'reply', connection, frame: batch.take() })
  }

  /** Drops the packets queued for a connection that is gone. */
  forget(connection: ConnectionId): void {
    this.#batches.delete(connection)
  }

  take(): readonly ServerOrder[] {
    if (this.#batches.size === 0 && this.#orders.length === 0) return NOTHING
    for (const connection of this.#batches.keys()) this.#reply(connection)
    const orders = this.#orders
    this.#orders = []
    return orders
  }
}
