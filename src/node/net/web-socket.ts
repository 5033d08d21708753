// Opens WebSockets as a browser does: with a User-Agent, and through the machine's proxy.
//
// If the proxy fails, refuses, or opens no tunnel within 4 s, the process connects directly, and
// keeps doing so until that fails too. If the handshake fails inside the tunnel, the next attempt
// is direct.
import { EventEmitter } from 'node:events'
import type { ClientRequest } from 'node:http'
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { HttpsProxyAgent } from 'https-proxy-agent'
import { getProxyForUrl } from 'proxy-from-env'
import { WebSocket } from 'ws'
import { RELEASE } from '../../base/build.ts'
import { isLoopback } from '../../server/ice.ts'
import { dialFailure } from './address.ts'

/** Some firewalls refuse requests without a User-Agent. */
const HEADERS = { 'User-Agent': RELEASE.replace(' ', '/') }
/**
 * How long a socket may take to open, in milliseconds. It is shorter than the 10 s after which
 * `ServerConnection` gives up without a reason, so that the failure has one.
 */
const OPEN_WITHIN = 9000
/** The proxy's share of that time. The rest is for the handshake, or for a direct connection. */
const TUNNEL_WITHIN = 4000

/**
 * The pairs of proxy and server whose last attempt has failed. They are connected directly until
 * that fails too. This also covers a proxy that opens the tunnel, and then blocks the handshake.
 */
const bypassed = new Set<string>()

type ConnectOptions = Parameters<HttpsProxyAgent<string>['connect']>[1]

/** Opens one connection through a proxy's tunnel, or directly if the proxy fails or refuses. */
class TunnelAgent extends HttpsProxyAgent<string> {
  /** Why there is no tunnel, or null. */
  failure: string | null = null

  override async connect(request: ClientRequest, options: ConnectOptions): Promise<Socket> {
    // The library replays a refusal to the request as if the server had sent it. It gets a stand-in
    // for the request, so that the real one can still use a direct connection.
    const standIn = new EventEmitter().once('proxyConnect', ({ statusCode }) => {
      if (statusCode !== 200) this.failure = `status ${statusCode}`
    })
    try {
      const tunnel = await super.connect(standIn as ClientRequest, options)
      if (this.failure === null) {
        request.once('socket', (socket) => standIn.emit('socket', socket))
        return tunnel
      }
    } catch (error) {
      this.failure ??= dialFailure(error)
    }
    if (request.destroyed) throw new Error('the socket was closed before it opened')
    const { host = '', port } = options
    if (!options.secureEndpoint) return connect({ host, port })
    return connectTls({ host, port, ...(isIP(host) === 0 && { servername: host }) })
  }
}

/** `ws` also emits an error if its caller closes a socket that has not opened yet. */
class ClientSocket extends WebSocket {
  isClosedByCaller = false

  override close(code?: number, reason?: string | Buffer): void {
    this.isClosedByCaller ||= this.readyState === WebSocket.CONNECTING
    super.close(code, reason)
  }
}

/** Returns the HTTP proxy that the environment names for this address, or null. */
function proxyFor(url: URL): URL | null {
  if (url.protocol === 'ws:' && isLoopback(url.hostname)) return null
  const found = getProxyForUrl(url.href.replace(/^ws/, 'http'))
  // The library gives a variable without a scheme that of the server, but such a proxy speaks HTTP.
  const proxy = Object.values(process.env).includes(found) ? found : found.replace(/^https:/, 'http:')
  return /^https?:/i.test(proxy) && URL.canParse(proxy) ? new URL(proxy) : null
}

/**
 * Opens a WebSocket, honouring `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. `failed` receives the
 * reason of each error, which contains no password. A `close` event follows.
 */
export function openWebSocket(address: string, failed: (reason: string) => void = () => undefined): WebSocket {
  const url = new URL(address)
  const proxy = proxyFor(url)
  const pair = `${proxy?.origin} ${url.origin}`
  const agent =
    proxy === null || bypassed.has(pair)
      ? undefined
      : new TunnelAgent(proxy, { headers: HEADERS, timeout: TUNNEL_WITHIN })
  const handshakeTimeout = agent === undefined ? OPEN_WITHIN : OPEN_WITHIN - TUNNEL_WITHIN
  const socket = new ClientSocket(address, { headers: HEADERS, handshakeTimeout, agent })
  let hasOpened = false
  socket.once('open', () => {
    hasOpened = true
    if (agent?.failure) bypassed.add(pair)
  })
  return socket.on('error', (error) => {
    if (socket.isClosedByCaller) return
    if (!hasOpened) {
      if (agent?.failure === null) bypassed.add(pair)
      else bypassed.delete(pair)
    }
    if (agent === undefined) return failed(dialFailure(error))
    const route = agent.failure === null ? 'through' : `directly, after ${agent.failure} from`
    failed(`${dialFailure(error)} (${route} the proxy ${agent.proxy.host})`)
  })
}
