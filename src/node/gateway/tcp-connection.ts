import { EMPTY } from '../../base/bytes.ts'
import { LIMITS } from '../../base/limits.ts'
import type { ClientPipe } from '../../replica/api.ts'
import type { TcpPipe } from '../net/tcp-pipe.ts'
import { ConnectionTraffic, type LastAnswer, type Latencies, type Traffic } from './traffic.ts'

/** What the four-letter word `cons` shows of one client's connection. */
export interface ConnectionReport {
  /** `address:port`. */
  readonly address: string
  /** Packets from the client. */
  readonly received: number
  /** Packets to the client. */
  readonly sent: number
  /** Requests that have no answer yet. */
  readonly outstanding: number
  /** 0n until the session is established. */
  readonly session: bigint
  /** The negotiated session timeout, milliseconds. */
  readonly timeout: number
  /** When the connection was accepted: wall clock, milliseconds. */
  readonly since: number
  /** Here `at` is by the wall clock, in milliseconds since 1970. */
  readonly last: LastAnswer
  readonly latency: Pick<Latencies, 'last' | 'min' | 'average' | 'max'>
}

/**
 * Bytes of answers that may wait for one client to read them. Above it, the gateway postpones the
 * client's further requests; far above it (`linkQueueBytesMax`), it closes the connection.
 */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024
/**
 * Bytes of postponed requests. Above it, the gateway stops reading from the socket. It has room for
 * the pings of an hour.
 */
const POSTPONED_BYTES_MAX = 64 * 1024

interface Terms {
  readonly address: string
  readonly traffic: Traffic
  /** The connect request is answered. */
  readonly established: () => void
  readonly closed: () => void
}

/** In bytes, after its length: the connect request without its password and the byte `readOnly`. */
const CONNECT_REQUEST = 28

/** Does this frame begin with a connect request that lacks `readOnly`, as those before 3.4 do? */
function lacksReadOnly(frame: Uint8Array): boolean {
  if (frame.length < 4 + CONNECT_REQUEST) return false
  const view = new DataView(frame.buffer, frame.byteOffset)
  return view.getInt32(0) === CONNECT_REQUEST + Math.max(0, view.getInt32(CONNECT_REQUEST))
}

/**
 * The frame without the last byte of its first packet, the connect response. That is `readOnly`,
 * and a client that did not send it expects none. ZooKeeper: ZooKeeperServer.finishSessionInit.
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
 * A client's connection that counts packets, and limits what a client can make the gateway store. A
 * client that reads no answers is closed. From a client with too many unanswered requests the
 * gateway stops reading for a while (ZooKeeper: globalOutstandingLimit): otherwise requests would
 * fill the memory while the quorum is slow.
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
   * True while the socket is not read because too many requests are unanswered. Reading goes on
   * when half of them are answered.
   */
  #paused = false
  #expectsReadOnly = true
  /** Requests that arrived while too many answers waited for the client. */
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
   * Keeps the frame for later. The replica gets an empty frame instead, which shows that the client
   * is alive, so that its session does not end.
   */
  #postpone(frame: Uint8Array): void {
    this.#postponed.push(frame)
    this.#postponedBytes += frame.length
    this.onframe?.(EMPTY)
    this.#flow()
  }

  /** Reads from the socket, or stops reading. */
  #flow(): void {
    if (this.#paused || this.#postponedBytes > POSTPONED_BYTES_MAX) this.#tcp.pause()
    else this.#tcp.resume()
  }

  /** Begins or ends the pause, by how many requests are unanswered. */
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
