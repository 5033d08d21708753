import { createServer, type Socket } from 'node:net'
import { LIMITS } from '../../base/limits.ts'
import type { ClientPipe } from '../../replica/api.ts'
import { type Address, plainAddress } from '../net/address.ts'
import { listenAt } from '../net/http-server.ts'
import { TcpPipe } from '../net/tcp-pipe.ts'
import { answerWhileWaiting, isWord, refusalOf, type Word } from './four-letter-words.ts'
import { type ConnectionReport, CountedPipe } from './tcp-connection.ts'
import { Traffic } from './traffic.ts'

/** A connection without a session is closed after this many milliseconds of silence. */
const SILENT_MS = 10_000

export interface ListenerTerms {
  readonly connected: (pipe: ClientPipe, address: string) => void
  readonly answer: (word: Word) => Promise<string>
}

/**
 * The gateway's equivalent of ZooKeeper's client port. A connection carries either a client's
 * session or one four-letter word (a monitoring command such as `ruok`). Until `serve` is called,
 * the listener disconnects clients, but already answers `ruok`.
 */
export class TcpListener {
  // Half-open connections are allowed: a program that sends a four-letter word may close its side
  // immediately, and still expects the answer.
  readonly #server = createServer({ noDelay: true, keepAlive: true, allowHalfOpen: true }, (socket) =>
    this.#accept(socket),
  )
  #terms: ListenerTerms | null
  #listening: Promise<Address> | null = null
  readonly #sockets = new Set<Socket>()
  readonly #connections = new Set<CountedPipe>()
  /** The totals over all connections since the start, including closed ones. */
  readonly traffic: Traffic = new Traffic()

  constructor(terms: ListenerTerms | null = null) {
    this.#terms = terms
  }

  serve(terms: ListenerTerms): void {
    this.#terms = terms
  }

  /**
   * Starts listening, and resolves with the bound address. Port 0 picks any free port. Rejects if
   * the address cannot be bound. Later calls return the first call's promise.
   */
  listen(address: Address): Promise<Address> {
    this.#listening ??= listenAt(this.#server, address)
    return this.#listening
  }

  /** Returns the statistics of each client connection, for the four-letter word `cons`. */
  connections(): ConnectionReport[] {
    return [...this.#connections].map((pipe) => pipe.report())
  }

  /** Stops accepting connections and closes the open ones, by force after 200 ms. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    for (const connection of this.#connections) connection.close()
    const cut = setTimeout(() => {
      for (const socket of this.#sockets) socket.destroy()
    }, 200)
    await closed
    clearTimeout(cut)
  }

  /**
   * Reads the first four bytes, which are either a four-letter word or the start of a client's
   * connect request, and passes the socket on accordingly.
   */
  #accept(socket: Socket): void {
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    socket.on('error', () => socket.destroy())
    socket.setTimeout(SILENT_MS, () => socket.destroy())
    const hangUp = (): void => void socket.end()
    socket.on('end', hangUp)
    let first: Buffer = Buffer.alloc(0)
    const readWord = (chunk: Buffer): void => {
      first = first.length === 0 ? chunk : Buffer.concat([first, chunk])
      if (first.length < 4) return
      socket.off('data', readWord)
      const word = first.toString('latin1', 0, 4)
      // `refusal` is the reply to a word that ZooKeeper knows and the gateway does not support.
      const refusal = refusalOf(word)
      if (isWord(word) || refusal !== null) {
        socket.off('end', hangUp)
        socket.resume()
      }
      if (isWord(word)) this.#answer(socket, word)
      else if (refusal !== null) socket.end(refusal)
      else this.#serve(socket, first)
    }
    socket.on('data', readWord)
  }

  #answer(socket: Socket, word: Word): void {
    if (this.#terms === null) return void socket.end(answerWhileWaiting(word))
    this.#terms.answer(word).then(
      (text) => socket.end(text),
      () => socket.destroy(),
    )
  }

  /** Hands a ZooKeeper client's socket to the replica, with `first`, the bytes already read. */
  #serve(socket: Socket, first: Buffer): void {
    const terms = this.#terms
    if (terms === null) return void socket.destroy()
    const address = plainAddress(socket.remoteAddress)
    socket.pause()
    socket.unshift(first)
    const tcp = new TcpPipe(socket, {
      packetBytesMax: LIMITS.packetBytesMax,
      peer: 'the client',
    })
    const pipe = new CountedPipe(tcp, {
      address: `${address}:${socket.remotePort ?? 0}`,
      traffic: this.traffic,
      established: () => void socket.setTimeout(0),
      closed: () => void this.#connections.delete(pipe),
    })
    this.#connections.add(pipe)
    terms.connected(pipe, address)
    socket.resume()
  }
}
