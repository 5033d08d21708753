import { connect, type Socket } from 'node:net'
import { checkAmount } from '../../client/arguments.ts'
import type { FramePipe } from '../../client/frame-pipe.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'

/**
 * The default limit for a packet, in bytes. ZooKeeper limits packets to 1 MiB (jute.maxbuffer), so
 * a length above this one is garbage.
 */
const PACKET_BYTES_MAX = 16 * 1024 * 1024

/**
 * Opens a TCP connection to a ZooKeeper server, or to any program that speaks its client protocol,
 * such as a {@link Gateway}. Resolves with a pipe that delivers frames. Each frame holds one or
 * more whole packets, including their 4-byte length prefixes.
 *
 * @throws `KeeperError` with `BadArguments` if an option is invalid.
 * @throws An `Error` if the connection fails or times out.
 */
export function connectTcp(host: string, port: number, options: ConnectOptions = {}): Promise<TcpPipe> {
  return new Promise((resolve, reject) => {
    checkAmount(checkOptions(options, CONNECT).timeout, 'timeout')
    const socket = connect({ host, port, noDelay: true, keepAlive: true })
    socket.once('error', reject)
    const timeout = Number(options.timeout ?? 0)
    socket.setTimeout(Number.isFinite(timeout) ? timeout : 0, () =>
      socket.destroy(new Error(`no answer from ${host}:${port}`)),
    )
    socket.once('connect', () => {
      socket.off('error', reject)
      socket.setTimeout(0)
      resolve(new TcpPipe(socket))
    })
  })
}

/** Options for {@link connectTcp}. */
export interface ConnectOptions {
  /**
   * How long to wait for the connection, in milliseconds.
   *
   * @defaultValue the operating system's timeout
   */
  readonly timeout?: number
}

/**
 * The valid options. Each lists names that callers may use by mistake, for a "did you mean"
 * warning.
 */
const CONNECT: WrongNames<ConnectOptions> = { timeout: 'connectTimeout ms' }

/** Settings of a TCP pipe. */
export interface TcpPipeTerms {
  /**
   * The largest packet that is accepted, in bytes. A larger one closes the connection.
   *
   * @defaultValue 16 MiB
   */
  readonly packetBytesMax?: number
  /**
   * The name of the other end in error messages.
   *
   * @defaultValue `'the server'`
   */
  readonly peer?: string
}

/**
 * A TCP connection that delivers its byte stream as frames of whole ZooKeeper packets.
 * {@link connectTcp} creates it.
 */
export class TcpPipe implements FramePipe {
  /**
   * Called with each received frame: one or more whole packets, including their length prefixes.
   */
  onframe: ((frame: Uint8Array) => void) | null = null
  /** Called once, with the reason, when the connection ends. A call of `close` also triggers it. */
  onclose: ((reason: string) => void) | null = null
  /**
   * Called when the send buffer is empty again, after it had exceeded the socket's
   * `writableHighWaterMark`. Use it for backpressure.
   */
  ondrain: (() => void) | null = null
  readonly #socket: Socket
  readonly #packetBytesMax: number
  readonly #peer: string
  /** The received part of an incomplete packet. */
  #rest: Buffer[] = []
  #restBytes = 0
  /**
   * How many bytes `#rest` must have before it is parsed again: the 4 of a length prefix, or the
   * size of the whole packet once that is known.
   */
  #needed = 4
  #closed = false

  /**
   * Wraps a connected socket.
   *
   * @hidden
   */
  constructor(socket: Socket, terms: TcpPipeTerms = {}) {
    this.#socket = socket
    this.#packetBytesMax = terms.packetBytesMax ?? PACKET_BYTES_MAX
    this.#peer = terms.peer ?? 'the server'
    socket.on('data', (chunk: Buffer) => this.#received(chunk))
    socket.on('error', (error) => this.#end(error.message))
    socket.on('close', () => this.#end(`${this.#peer} closed the connection`))
    socket.on('drain', () => this.ondrain?.())
  }

  /** The number of bytes that were passed to `send` and are still buffered in this process. */
  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  /** Sends a frame of whole packets, including their length prefixes. Does nothing once closed. */
  send(frame: Uint8Array<ArrayBuffer>): void {
    if (!this.#closed) this.#socket.write(frame)
  }

  /**
   * Closes the connection. Data that was already passed to `send` is still delivered if the other
   * end reads it within a second. Idempotent.
   */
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

  /** Resumes reading from the socket after `pause`. */
  resume(): void {
    this.#socket.resume()
  }

  #received(chunk: Buffer): void {
    if (this.#closed) return
    this.#rest.push(chunk)
    this.#restBytes += chunk.length
    if (this.#restBytes < this.#needed) return
    const bytes = this.#rest.length === 1 ? chunk : Buffer.concat(this.#rest, this.#restBytes)
    // `whole` counts the leading bytes that form complete packets. The rest waits for more data.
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
    // The frame must be a plain Uint8Array: receivers rely on `slice` making a copy, which
    // `Buffer.slice` does not.
    if (whole > 0) this.onframe?.(new Uint8Array(bytes.buffer, bytes.byteOffset, whole))
  }

  #end(reason: string): void {
    if (this.#closed) return
    this.#closed = true
    this.#socket.destroy()
    this.onclose?.(reason)
  }
}
