import { WebSocket } from 'ws'
import { dialFailure } from '../net/address.ts'

/**
 * Milliseconds. `ServerConnection` gives up after 10 s, without a reason. This is shorter, so that
 * the reason is reported here.
 */
const OPEN_WITHIN = 9000

/**
 * Makes the function that connects to signaling servers. If a server cannot be reached, `notice`
 * gets the reason, once until the next success.
 */
export function signalDial(notice: (message: string) => void): (url: string) => WebSocket {
  const reported = new Set<string>()
  return (url) => {
    const socket = new WebSocket(url, { handshakeTimeout: OPEN_WITHIN })
    socket.on('open', () => void reported.delete(url))
    // `close` follows each `error`, and makes `ServerConnection` dial again. The listener is needed
    // because an `error` event without one ends the process.
    socket.on('error', (error) => {
      // Without `onclose`, the caller has closed the socket before it opened, and needs no reason.
      if (socket.onclose === null || reported.has(url)) return
      reported.add(url)
      // The rest of the URL may hold a token.
      const { origin, pathname } = new URL(url)
      notice(`LinkFailed: no signaling server at ${origin}${pathname}: ${dialFailure(error)}`)
    })
    return socket
  }
}
