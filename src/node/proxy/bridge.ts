import type { RawData, WebSocket } from 'ws'
import { splitPackets } from '../../jute/packets.ts'
import { DecodeError } from '../../jute/reader.ts'
import { Throttle } from '../../server/throttle.ts'
import type { TcpPipe } from '../net/tcp-pipe.ts'
import type { Upstream } from './upstream.ts'

/**
 * WebSocket close codes. `BAD_DATA`: a message did not consist of whole packets. `NO_SERVER`: no
 * ZooKeeper server could be reached.
 */
const BAD_DATA = 1007
const NO_SERVER = 1013
/**
 * Backpressure: the bridge stops reading from one side while more than this many bytes are buffered
 * for the other. It resumes reading from the page when the server's buffer is empty, and from the
 * server when the page's buffer is back within this limit.
 */
const BUFFERED_BYTES_MAX = 1024 * 1024

export interface BridgeTerms {
  readonly upstreams: readonly Upstream[]
  readonly bytesPerSecond: number
  /** Called if no server could be reached. */
  readonly failed: () => void
}

/**
 * Connects one page's WebSocket to one ZooKeeper server, and forwards data in both directions. Each
 * WebSocket message (a *frame*) holds one or more complete ZooKeeper packets. When one side closes,
 * the bridge closes the other.
 */
export function bridge(page: WebSocket, terms: BridgeTerms): void {
  let over = false
  page.binaryType = 'nodebuffer'
  // Do not read from the page until a server is connected.
  page.pause()
  page.on('error', () => page.terminate())
  page.on('close', () => {
    over = true
  })
  dial(terms.upstreams).then(
    ({ upstream, server }) => {
      if (over) server.close()
      else join(page, server, upstream, terms.bytesPerSecond)
    },
    () => {
      terms.failed()
      page.resume()
      page.close(NO_SERVER, 'no ZooKeeper server can be reached')
    },
  )
}

/** Tries the servers in a random order, and silent ones last. Rejects if none can be reached. */
async function dial(upstreams: readonly Upstream[]): Promise<{ upstream: Upstream; server: TcpPipe }> {
  for (let untried = upstreams; ;) {
    const ranks = untried.map(({ rank }) => rank)
    const best = Math.min(...ranks)
    const choice = untried.filter((_, at) => ranks[at] === best)
    const upstream = choice[Math.floor(Math.random() * choice.length)] as Upstream
    untried = untried.filter((one) => one !== upstream)
    try {
      return { upstream, server: await upstream.connect() }
    } catch (error) {
      if (untried.length === 0) throw error
    }
  }
}

function join(page: WebSocket, server: TcpPipe, upstream: Upstream, bytesPerSecond: number): void {
  const up = new Throttle(bytesPerSecond, { pause: () => page.pause(), resume: () => page.resume() })
  const down = new Throttle(bytesPerSecond, { pause: () => server.pause(), resume: () => server.resume() })
  const end = (): void => {
    up.stop()
    down.stop()
  }
  page.on('message', (data, isBinary) => {
    const frame = isBinary ? bytesOf(data) : null
    if (frame === null || !isWhole(frame)) {
      page.close(BAD_DATA, 'a frame must hold whole packets')
      server.close()
      return
    }
    up.passed(frame.length)
    upstream.asked()
    server.send(frame)
    if (server.bufferedBytes > BUFFERED_BYTES_MAX) up.hold()
  })
  server.ondrain = () => up.release()
  page.on('close', () => {
    end()
    server.close()
  })
  server.onframe = (frame) => {
    upstream.responded()
    down.passed(frame.length)
    page.send(frame, () => {
      if (page.bufferedAmount <= BUFFERED_BYTES_MAX) down.release()
    })
    if (page.bufferedAmount > BUFFERED_BYTES_MAX) down.hold()
  }
  server.onclose = (reason) => {
    if (page.readyState === page.OPEN) upstream.hungUp()
    end()
    // A paused WebSocket would not notice that the connection has closed.
    page.resume()
    page.close(1000, reason.slice(0, 100))
  }
  page.resume()
}

function bytesOf(data: RawData): Uint8Array<ArrayBuffer> | null {
  if (!(data instanceof Uint8Array)) return null
  return new Uint8Array(data.buffer as ArrayBuffer, data.byteOffset, data.length)
}

function isWhole(frame: Uint8Array): boolean {
  try {
    return splitPackets(frame, frame.length).length > 0
  } catch (error) {
    if (error instanceof DecodeError) return false
    throw error
  }
}
