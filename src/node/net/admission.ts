// Admission control for WebSocket connections, shared by the signaling server and the proxy: origin
// and token checks, the count of connections per address, and ways to refuse a connection.

import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { acceptedTokens } from '../../server/access.ts'

export type HttpRefusal =
  | '400 Bad Request'
  | '401 Unauthorized'
  | '403 Forbidden'
  | '404 Not Found'
  | '429 Too Many Requests'
  | '503 Service Unavailable'

/**
 * Answers an upgrade request with an HTTP error. The socket is destroyed as soon as the response is
 * flushed, because the client might never close it.
 */
export function refuseUpgrade(socket: Duplex, refusal: HttpRefusal): void {
  socket.end(`HTTP/1.1 ${refusal}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`, () => socket.destroy())
}

/**
 * Closes a WebSocket with a code and a reason that a page can read. The socket is terminated if the
 * closing handshake takes more than a second.
 */
export function dismiss(socket: WebSocket, code: number, reason: string): void {
  socket.on('error', () => socket.terminate())
  socket.close(code, reason)
  const cut = setTimeout(() => socket.terminate(), 1000)
  socket.on('close', () => clearTimeout(cut))
}

/**
 * The default limit of connections from one address. It is high because all users in a school or an
 * office, or behind a proxy, share one address.
 */
export const CONNECTIONS_PER_ADDRESS = 1000

/** The notice that a server logs when an address reaches its connection limit. */
export const crowdedNotice = (address: string, most: number): string =>
  `Connections are refused: ${most} are open from ${address}, the most for one address ` +
  '(connectionsPerAddress, --connections-per-address). If that is a proxy before this server, name the header in ' +
  "which it writes the visitor's address (addressOf, --address-header)."

/** Counts the open connections from each address. */
export class OpenByAddress {
  readonly #open = new Map<string, number>()

  count(address: string): number {
    return this.#open.get(address) ?? 0
  }

  /** Counts a connection until its socket closes. */
  add(address: string, socket: Duplex): void {
    this.#open.set(address, this.count(address) + 1)
    socket.once('close', () => {
      const left = this.count(address) - 1
      if (left > 0) this.#open.set(address, left)
      else this.#open.delete(address)
    })
  }
}

const TOKEN_PROTOCOL = 'token.'

/**
 * Returns a function that checks a request's origin and token, and returns the HTTP status with
 * which to refuse it, or null to admit it. The terms must come from `readOrigins` and
 * `readToken`.
 */
export function admission(terms: {
  readonly origins?: readonly string[]
  readonly token?: string
}): (request: IncomingMessage) => HttpRefusal | null {
  const origins = terms.origins === undefined ? null : new Set(terms.origins)
  const wanted = terms.token === undefined ? null : acceptedTokens(terms.token).map(digest)
  return ({ headers, url }) => {
    // The origin check only restricts web pages: a browser always sends the origin, and scripts
    // cannot change it. A request without an origin passes, because it comes from another kind of
    // program, which could just as well forge an allowed origin.
    if (origins !== null && headers.origin !== undefined && !origins.has(headers.origin)) return '403 Forbidden'
    if (wanted === null) return null
    const given = tokens(url ?? '/', headers['sec-websocket-protocol'])
    if (given === null) return '400 Bad Request'
    return given.map(digest).some((token) => wanted.some((one) => timingSafeEqual(token, one)))
      ? null
      : '401 Unauthorized'
  }
}

/**
 * Returns the tokens in a request's query string and WebSocket subprotocols, or null if its URL is
 * malformed.
 */
function tokens(url: string, protocols: string | undefined): string[] | null {
  if (!URL.canParse(url, 'http://proxy')) return null
  const inUrl = new URL(url, 'http://proxy').searchParams.getAll('token')
  const offered = (protocols ?? '').split(',').map((one) => one.trim())
  const asProtocols = offered
    .filter((one) => one.startsWith(TOKEN_PROTOCOL))
    .map((one) => one.slice(TOKEN_PROTOCOL.length))
  return [...inUrl, ...asProtocols]
}

const digest = (token: string): Buffer => createHash('sha256').update(token).digest()
