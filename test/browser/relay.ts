import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

type Direction = 'up' | 'down'

interface Connection {
  readonly ends: readonly Socket[]
  /** Nothing arrives any more, and neither end is told. */
  isForgotten: boolean
}

const PACKET_BYTES = 16 * 1024
/** The sender is paused while more than this many bytes of it wait in the relay. */
const QUEUE_BYTES = 1024 * 1024

/** A device's network on the way to a server on this machine. Tests change it while it runs. */
export class Relay {
  /** `refuse` resets new connections. With `hold` nothing moves, and nothing is lost. */
  mode: 'pass' | 'refuse' | 'hold' = 'pass'
  /** The delay in each direction, in milliseconds. */
  delay = 0
  /** Bytes a second, which all connections share. */
  readonly rate: Record<Direction, number> = { up: Number.POSITIVE_INFINITY, down: Number.POSITIVE_INFINITY }
  /** The bytes that have passed. */
  readonly bytes: Record<Direction, number> = { up: 0, down: 0 }
  /** When the line will have sent all that it was given. */
  readonly #freeAt: Record<Direction, number> = { up: 0, down: 0 }
  readonly #connections = new Set<Connection>()
  readonly #server: Server

  private constructor(port: number) {
    this.#server = createServer({ noDelay: true }, (near) => {
      if (this.mode === 'refuse') return void near.destroy()
      const far = connect({ port, host: '127.0.0.1', noDelay: true })
      const connection = { ends: [near, far], isForgotten: false }
      this.#connections.add(connection)
      this.#carry(connection, near, far, 'up')
      this.#carry(connection, far, near, 'down')
    })
  }

  /** Passes all connections on to this port of this machine. */
  static async to(port: number): Promise<Relay> {
    const relay = new Relay(port)
    await new Promise<void>((resolve) => relay.#server.listen(0, '127.0.0.1', resolve))
    return relay
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`
  }

  /** Resets the present connections. */
  reset(): void {
    for (const { ends } of this.#connections) for (const socket of ends) socket.destroy()
    this.#connections.clear()
  }

  /** Drops all that the present connections send, as a router does that has forgotten them. */
  forget(): void {
    for (const connection of this.#connections) connection.isForgotten = true
  }

  close(): Promise<void> {
    this.mode = 'refuse'
    this.reset()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }

  #carry(connection: Connection, from: Socket, to: Socket, direction: Direction): void {
    let queued = 0
    let last: Promise<void> = Promise.resolve()
    /** Null stands for the end of the stream. */
    const enqueue = (packet: Buffer | null): void => {
      const length = packet?.length ?? 0
      const sentAt = Math.max(performance.now(), this.#freeAt[direction]) + (1000 * length) / this.rate[direction]
      const arrivesAt = sentAt + this.delay
      this.#freeAt[direction] = sentAt
      queued += length
      if (queued > QUEUE_BYTES) from.pause()
      last = last.then(async () => {
        if (arrivesAt - performance.now() >= 1) await sleep(arrivesAt - performance.now())
        while (this.mode === 'hold') await sleep(20)
        queued -= length
        if (queued <= QUEUE_BYTES) from.resume()
        if (connection.isForgotten) return
        this.bytes[direction] += length
        if (packet === null) to.end()
        else to.write(packet)
      })
    }
    from.on('data', (data: Buffer) => {
      for (let at = 0; at < data.length; at += PACKET_BYTES) enqueue(data.subarray(at, at + PACKET_BYTES))
    })
    from.on('close', () => enqueue(null))
    // A reset is followed by `close`.
    from.on('error', () => undefined)
  }
}
