// A pipe carries *frames* between a ZooKeeper client and its server. A frame is a batch of packets
// (requests or replies), each after its 4-byte length. A connector is a function that opens a pipe.
import { KeeperError } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import { splitPackets } from '../jute/packets.ts'
import type { Connector, FramePipe } from './frame-pipe.ts'

/**
 * The part of a WebSocket that is used here. The platform's class and those of Node packages fit.
 */
export interface PipeSocket {
  binaryType: string
  onopen: ((event: never) => void) | null
  onmessage: ((event: never) => void) | null
  onerror: ((event: never) => void) | null
  onclose: ((event: never) => void) | null
  send(data: Uint8Array<ArrayBuffer>): void
  close(): void
}

const LENGTH_BYTES = 4
/**
 * The close code and reason with which the proxy refuses a client whose address has too many
 * connections. Code 1013 means "try again later".
 */
export const NO_PLACE = { code: 1013, reason: 'too many connections' } as const

/**
 * Returns a connector to a ZooKeeper ensemble behind a WebSocket proxy (`tabkeeper proxy`). A frame
 * is one binary message, or several if it exceeds the maximum packet size. `open` creates the
 * socket: `(url) => new WebSocket(url)`. The connector rejects if the socket cannot be opened, and
 * the client then retries.
 */
export const webSocketPipe =
  (url: string, open: (url: string) => PipeSocket): Connector =>
  () =>
    new Promise((resolve, reject) => {
      const socket = open(url)
      socket.binaryType = 'arraybuffer'
      const refused = (): void => reject(new KeeperError('ConnectionLoss', 'the WebSocket could not be opened'))
      socket.onerror = refused
      socket.onclose = refused
      socket.onopen = () => resolve(pipeOver(socket))
    })

/** Wraps an open socket in a pipe. */
function pipeOver(socket: PipeSocket): FramePipe {
  let over = false
  // `full` tells the client that the proxy accepts no more connections from it.
  const end = (reason: string, full = false): void => {
    if (over) return
    over = true
    socket.onmessage = null
    socket.close()
    pipe.onclose?.(reason, full)
  }
  const pipe: FramePipe = {
    send: (frame) => {
      if (over) return
      if (frame.length <= LIMITS.packetBytesMax) socket.send(frame)
      else for (const part of parts(frame)) socket.send(part)
    },
    close: () => end('closed'),
    onframe: null,
    onclose: null,
  }
  socket.onerror = null
  socket.onclose = ({ code, reason }: { readonly code?: number; readonly reason?: string } = {}) =>
    end(reason || 'the WebSocket closed', code === NO_PLACE.code && reason === NO_PLACE.reason)
  socket.onmessage = ({ data }: { readonly data: unknown }) => {
    if (data instanceof ArrayBuffer) pipe.onframe?.(new Uint8Array(data))
    else end('a message that is no frame')
  }
  return pipe
}

/** Splits a large frame at packet boundaries, because the proxy limits the size of a message. */
function* parts(frame: Uint8Array<ArrayBuffer>): Generator<Uint8Array<ArrayBuffer>> {
  let from = 0
  let at = 0
  for (const packet of splitPackets(frame)) {
    const end = at + LENGTH_BYTES + packet.length
    if (at > from && end - from > LIMITS.packetBytesMax) {
      yield frame.subarray(from, at)
      from = at
    }
    at = end
  }
  if (at > from) yield frame.subarray(from, at)
}
