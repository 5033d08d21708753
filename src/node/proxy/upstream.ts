import { NO_SESSION } from '../../base/ids.ts'
import { PacketBatch } from '../../jute/packets.ts'
import { encodeConnectRequest, encodeRequest } from '../../jute/protocol.ts'
import type { Address } from '../net/address.ts'
import { connectTcp, type TcpPipe } from '../net/tcp-pipe.ts'

/** How long a server may take to accept a connection, or to answer a probe, in milliseconds. */
const DIAL_MS = 5000
/**
 * A server is silent once it has sent nothing on any connection for this many milliseconds after a
 * request. Its clients wait longer, so the proxy knows before they reconnect.
 */
const SILENT_MS = 1000

/** One ZooKeeper server behind the proxy, and whether it answers. */
export class Upstream {
  readonly address: Address
  /** The time of the first request since the server last responded. */
  #askedAt: number | null = null
  /** True if the server has closed a page's connection since it last responded or stalled a probe. */
  #hangsUp = false
  #isProbing = false

  constructor(address: Address) {
    this.address = address
  }

  /** True if the server could not be reached, or has left requests unanswered. */
  get isSilent(): boolean {
    return this.#askedAt !== null && performance.now() - this.#askedAt >= SILENT_MS
  }

  /**
   * Servers with a lower rank are tried first. A silent one that hangs up, as during an election,
   * wastes less of a session's time than one that keeps its clients waiting.
   */
  get rank(): number {
    if (!this.isSilent) return 0
    return this.#hangsUp ? 1 : 2
  }

  hungUp(): void {
    this.#hangsUp = true
  }

  asked(): void {
    this.#askedAt ??= performance.now()
  }

  responded(): void {
    this.#askedAt = null
    this.#hangsUp = false
  }

  async connect(): Promise<TcpPipe> {
    this.asked()
    try {
      return await connectTcp(this.address.host, this.address.port, { timeout: DIAL_MS })
    } catch (error) {
      this.#askedAt = Number.NEGATIVE_INFINITY
      throw error
    }
  }

  /**
   * Opens and closes a session at a silent server, which gets no pages that could show its recovery.
   * A connection alone proves nothing, because the kernel accepts it for a frozen process. Rejects
   * if the server cannot be reached.
   */
  async probe(signal: AbortSignal): Promise<void> {
    if (!this.isSilent || this.#isProbing) return
    this.#isProbing = true
    try {
      const pipe = await this.connect()
      const close = (): void => pipe.close()
      if (signal.aborted) return close()
      const deadline = setTimeout(() => {
        this.#hangsUp = false
        close()
      }, DIAL_MS)
      signal.addEventListener('abort', close)
      pipe.onframe = () => {
        this.responded()
        pipe.onframe = close
        pipe.send(frameOf(encodeRequest(1, { kind: 'closeSession' })))
      }
      pipe.send(frameOf(encodeConnectRequest(NEW_SESSION)))
      await new Promise((resolve) => {
        pipe.onclose = resolve
      })
      clearTimeout(deadline)
      signal.removeEventListener('abort', close)
    } finally {
      this.#isProbing = false
    }
  }
}

const NEW_SESSION = {
  protocolVersion: 0,
  lastZxidSeen: 0,
  timeOut: DIAL_MS,
  sessionId: NO_SESSION,
  passwd: new Uint8Array(16),
  readOnly: false,
}

function frameOf(packet: Uint8Array): Uint8Array<ArrayBuffer> {
  const batch = new PacketBatch()
  batch.add(packet)
  return batch.take()
}
