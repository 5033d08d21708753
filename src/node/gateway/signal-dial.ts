import { WebSocket } from 'ws'
import { dialFailure } from '../net/address.ts'

/**
 * The handshake timeout, in milliseconds. It is shorter than the 10 s after which
 * `ServerConnection` gives up without a reason, so that the failure is reported here with its
 * reason.
 */
const OPEN_WITHIN = 9000

/**
 * Returns the function with which a process opens WebSockets to signaling servers. If a server is
 * unreachable, `notice` receives the reason, but only once until a connection succeeds again.
 */
export function signalDial(notice: (message: string) => void): (url: string) => WebSocket {
  const reported = new Set<string>()
  return (url) => {
    const socket = new WebSocket(url, { handshakeTimeout: OPEN_WITHIN })
    socket.on('open', () => void reported.delete(url))
    // An `error` event without a listener would crash the process. No retry is needed here: `close`
    // follows each `error`, and makes `ServerConnection` reconnect.
    socket.on('error', (error) => {
      // If `onclose` is unset, the caller itself closed the socket before it opened.
      if (socket.onclose === null || reported.has(url)) return
      reported.add(url)
      // Omit the query, which may contain a token.
      const { origin, pathname } = new URL(url)
      notice(`no signaling server at ${origin}${pathname}: ${dialFailure(error)}`)
    })
    return socket
  }
}
