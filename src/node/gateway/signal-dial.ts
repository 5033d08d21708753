import type { WebSocket } from 'ws'
import { openWebSocket } from '../net/web-socket.ts'

/**
 * Returns the function with which a process opens WebSockets to signaling servers. If a server is
 * unreachable, `notice` receives the reason, but only once until a connection succeeds again.
 */
export function signalDial(notice: (message: string) => void): (url: string) => WebSocket {
  const reported = new Set<string>()
  return (url) => {
    // No retry is needed here: `close` follows each error, and makes `ServerConnection` reconnect.
    const socket = openWebSocket(url, (reason) => {
      // If `onclose` is unset, the caller no longer uses the socket.
      if (socket.onclose === null || reported.has(url)) return
      reported.add(url)
      // Omit the query, which may contain a token.
      const { origin, pathname } = new URL(url)
      notice(`no signaling server at ${origin}${pathname}: ${reason}`)
    })
    return socket.on('open', () => void reported.delete(url))
  }
}
