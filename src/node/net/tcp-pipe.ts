import { connect, type Socket } from 'node:net'
import { checkAmount } from '../../client/arguments.ts'
import type { FramePipe } from '../../client/frame-pipe.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'

/**
 * Bytes. ZooKeeper limits packets to 1 MiB (jute.maxbuffer), so a packet longer than this is
 * garbage.
 */
const PACKET_BYTES_MAX = 16 * 1024 * 1024

/**
 * Connects to a ZooKeeper server, or to any program that speaks its client protocol over TCP.
 * Rejects with BadArguments, or if the connection fails. A frame that the pipe delivers holds whole
 * packets, each still with its 4-byte length.
 */
export function connectTcp(host: string, port: number, options: ConnectOptions = {}): Promise<TcpPipe> {
  return new Promise((resolve, reject) => {
    checkAmount(checkOptions(options, CONNECT).timeout, 'timeout')
    const socket = connect({ host, port, noDelay: true, keepAlive: true })
    socket.once('error', reject)
    socket.setTimeout(Number(options.timeout ?? 0), () => socket.destroy(new Error(`no answer from ${host}:${port}`)))
    socket.once('connect', () => {
      socket.off('error', reject)
      socket.setTimeout(0)
      resolve(new TcpPipe(socket))
    })
  })
}

export interface ConnectOptions {
  /** Milliseconds until the attempt is given up; by default the operating system decides. */
  readonly timeout?: number
}

const CONNECT: WrongNames<ConnectOptions> = { timeout: 'connectTimeout ms' }

export interface TcpPipeTerms {
  /** The largest packet that is accepted, in bytes; default 16 MiB. */
  readonly packetBytesMax?: number
  /** What to call the other end in error messages; default `the server`. */
  readonly peer?: string
}

/** A frame pipe over a connected socket. */
export class TcpPipe implements FramePipe {
  onframe: ((frame: Uint8Array) => void) | null = null
  onclose: ((reason: string) => void) | null = null
  /**
   * Called when all that was sent has left this process, if more of it had to wait than Node's
   * limit for a socket (`writableHighWaterMark`).
   */
  ondrain: (() => void) | null = null
  readonly #socket: Socket
  readonly #packetBytesMax: number
  readonly #peer: string
  /** The beginning of a packet whose end has not arrived. */
  #rest: Buffer[] = []
  #restBytes = 0
  /** `#rest` can hold a whole packet only once it has this many bytes. */
  #needed = 4
  #closed = false

  constructor(socket: Socket, terms: TcpPipeTerms = {}) {
    this.#socket = socket
    this.#packetBytesMax = terms.packetBytesMax ?? PACKET_BYTES_MAX
    this.#peer = terms.peer ?? 'the server'
    socket.on('data', (chunk) => this.#received(chunk))
    socket.on('error', (error) => this.#end(error.message))
    socket.on('close', () => this.#end(`${this.#peer} closed the connection`))
    socket.on('drain', () => this.ondrain?.())
  }

  /** Bytes that were sent and have not left this process. */
  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  send(frame: Uint8Array<ArrayBuffer>): void {
    if (!this.#closed) this.#socket.write(frame)
  }

  /** What was sent before still leaves, if the other end reads it within a second. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    const socket = this.#socket
    socket.end(() => socket.destroy())
    setTimeout(() => socket.destroy(), 1000).unref()
    this.onclose?.('closed')
  }

  /** Stops reading from the socket until `resume` is called. */
  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  #received(chunk: Buffer): void {
    if (this.#closed) return
    this.#rest.push(chunk)
    this.#restBytes += chunk.length
    if (this.#restBytes < this.#needed) return
    const bytes = this.#rest.length === 1 ? chunk : Buffer.concat(this.#rest, this.#restBytes)
    let whole = 0
    this.#needed = 4
    while (bytes.length - whole >= 4) {
      const length = bytes.readInt32BE(whole)
      if (length < 0 || length > this.#packetBytesMax) {
        return this.#end(`${this.#peer} sent a packet of ${length} bytes`)
      }
      this.#needed = length + 4
      if (bytes.length - whole < this.#needed) break
      whole += this.#needed
      this.#needed = 4
    }
    const rest = bytes.subarray(whole)
    this.#rest = rest.length > 0 ? [rest] : []
    this.#restBytes = rest.length
    // The frame must be a plain Uint8Array: receivers rely on `slice` making a copy, and the
    // `slice` of a Buffer makes none.
    if (whole > 0) this.onframe?.(new Uint8Array(bytes.buffer, bytes.byteOffset, whole))
  }

  #end(reason: string): void {
    if (this.#closed) return
    this.#closed = true
    this.#socket.destroy()
    this.onclose?.(reason)
  }
}
