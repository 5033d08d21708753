import { EMPTY } from '../../base/bytes.ts'
import { LIMITS } from '../../base/limits.ts'
import type { ClientPipe } from '../../replica/api.ts'
import type { TcpPipe } from '../net/tcp-pipe.ts'
import { ConnectionTraffic, type LastAnswer, type Latencies, type Traffic } from './traffic.ts'

/** The statistics of one client connection, as the four-letter word `cons` shows them. */
export interface ConnectionReport {
  /** `address:port`. */
  readonly address: string
  /** The number of packets received from the client. */
  readonly received: number
  /** The number of packets sent to the client. */
  readonly sent: number
  /** The number of requests that are not answered yet. */
  readonly outstanding: number
  /** The session id, or 0n until the session is established. */
  readonly session: bigint
  /** The negotiated session timeout, in milliseconds. */
  readonly timeout: number
  /** When the connection was accepted, in milliseconds since 1970. */
  readonly since: number
  /** The latest response. Here its `at` is wall-clock time, in milliseconds since 1970. */
  readonly last: LastAnswer
  readonly latency: Pick<Latencies, 'last' | 'min' | 'average' | 'max'>
}

/**
 * The bytes of responses that may be buffered for one client. Above this limit, the gateway
 * postpones the client's further requests. Far above it (`linkQueueBytesMax`), it closes the
 * connection.
 */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024
/**
 * The bytes of postponed requests above which the gateway stops reading from the socket. This is
 * enough for an hour of pings, so a client that only pings meanwhile keeps its session.
 */
const POSTPONED_BYTES_MAX = 64 * 1024

interface Terms {
  readonly address: string
  readonly traffic: Traffic
  /** Called when the connect response is sent. */
  readonly established: () => void
  readonly closed: () => void
}

/** The size of a connect request in bytes, without length prefix, password and `readOnly` byte. */
const CONNECT_REQUEST = 28

/**
 * Returns true if the frame starts with a connect request that lacks the `readOnly` byte, as
 * clients before ZooKeeper 3.4 send it.
 */
function lacksReadOnly(frame: Uint8Array): boolean {
  if (frame.length < 4 + CONNECT_REQUEST) return false
  const view = new DataView(frame.buffer, frame.byteOffset)
  return view.getInt32(0) === CONNECT_REQUEST + Math.max(0, view.getInt32(CONNECT_REQUEST))
}

/**
 * Returns the frame without the `readOnly` byte that ends its first packet, the connect response. A
 * client that did not send this byte does not expect it. ZooKeeper:
 * ZooKeeperServer.finishSessionInit.
 */
function withoutReadOnly(frame: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const length = new DataView(frame.buffer, frame.byteOffset).getInt32(0) - 1
  const shorter = new Uint8Array(frame.length - 1)
  shorter.set(frame.subarray(0, 4 + length))
  shorter.set(frame.subarray(5 + length), 4 + length)
  new DataView(shorter.buffer).setInt32(0, length)
  return shorter
}

/**
 * A ZooKeeper client's connection to the gateway. It counts packets, and limits the memory that the
 * client can occupy. A client that does not read its responses is disconnected. If a client has too
 * many outstanding requests, the gateway pauses reading from it (ZooKeeper:
 * globalOutstandingLimit). Otherwise requests would fill the memory while the quorum is slow.
 */
export class CountedPipe implements ClientPipe {
  onframe: ((frame: Uint8Array) => void) | null = null
  onclose: ((reason: string) => void) | null = null
  readonly #tcp: TcpPipe
  readonly #terms: Terms
  readonly #since = Date.now()
  readonly #packets: ConnectionTraffic
  #session = 0n
  #timeout = 0
  /**
   * True while reading is paused because too many requests are outstanding. Reading resumes when
   * they have dropped to half the limit.
   */
  #paused = false
  #expectsReadOnly = true
  /** Requests that arrived while too many responses were buffered for the client. */
  #postponed: Uint8Array[] = []
  #postponedBytes = 0

  constructor(tcp: TcpPipe, terms: Terms) {
    this.#tcp = tcp
    this.#terms = terms
    this.#packets = new ConnectionTraffic(terms.traffic)
    tcp.onframe = (frame) => {
      if (this.#postponedBytes === 0 && tcp.bufferedBytes <= ANSWER_BYTES_MAX) this.#received(frame)
      else this.#postpone(frame)
    }
    tcp.ondrain = () => {
      const frames = this.#postponed
      this.#postponed = []
      this.#postponedBytes = 0
      for (const frame of frames) this.#received(frame)
      this.#flow()
    }
    tcp.onclose = (reason) => {
      terms.closed()
      this.onclose?.(reason)
    }
  }

  send(given: Uint8Array<ArrayBuffer>): void {
    const isFirst = this.#packets.sent === 0 && given.length >= 20
    const frame = isFirst && !this.#expectsReadOnly ? withoutReadOnly(given) : given
    if (isFirst) this.#established(frame)
    this.#packets.answered(frame, performance.now())
    this.#regulate()
    this.#tcp.send(frame)
    if (this.#tcp.bufferedBytes > LIMITS.linkQueueBytesMax) this.#tcp.close()
  }

  close(): void {
    this.#tcp.close()
  }

  report(): ConnectionReport {
    const { last, latency } = this.#packets
    const sinceBoot = Date.now() - performance.now()
    return {
      address: this.#terms.address,
      received: this.#packets.received,
      sent: this.#packets.sent,
      outstanding: this.#packets.outstanding,
      session: this.#session,
      timeout: this.#timeout,
      since: this.#since,
      last: { ...last, at: last.operation === 'NA' ? 0 : Math.floor(sinceBoot + last.at) },
      latency,
    }
  }

  #received(frame: Uint8Array): void {
    if (this.#packets.received === 0) this.#expectsReadOnly = !lacksReadOnly(frame)
    this.#packets.requested(frame, performance.now())
    this.#regulate()
    this.onframe?.(frame)
  }

  /**
   * Queues the frame until the client has read its responses. The replica gets an empty frame
   * instead, which shows that the client is alive, so that its session does not expire.
   */
  #postpone(frame: Uint8Array): void {
    this.#postponed.push(frame)
    this.#postponedBytes += frame.length
    this.onframe?.(EMPTY)
    this.#flow()
  }

  /**
   * Pauses the socket if too many requests are outstanding or postponed, and resumes it otherwise.
   */
  #flow(): void {
    if (this.#paused || this.#postponedBytes > POSTPONED_BYTES_MAX) this.#tcp.pause()
    else this.#tcp.resume()
  }

  /** Updates `#paused` from the number and size of the outstanding requests. */
  #regulate(): void {
    const { outstanding, outstandingBytes } = this.#packets
    const load = Math.max(
      outstanding / LIMITS.requestsOutstandingMax,
      outstandingBytes / LIMITS.requestsOutstandingBytesMax,
    )
    if (this.#paused ? load > 0.5 : load <= 1) return
    this.#paused = !this.#paused
    this.#flow()
  }

  /** Reads the connect response: length, protocol version, timeout, session. */
  #established(frame: Uint8Array<ArrayBuffer>): void {
    const view = new DataView(frame.buffer, frame.byteOffset)
    this.#timeout = view.getInt32(8)
    this.#session = view.getBigInt64(12)
    this.#terms.established()
  }
}
