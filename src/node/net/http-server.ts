import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import { withoutSecrets } from '../../server/refusals.ts'
import type { Address } from './address.ts'

/**
 * Makes the server listen, and resolves with the bound address. Port 0 picks any free port. Rejects
 * if the address cannot be bound.
 */
export function listenAt(server: Server, { host, port }: Address): Promise<Address> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, () => {
      server.off('error', reject)
      const bound = server.address()
      resolve(bound === null || typeof bound === 'string' ? { host, port } : { host, port: bound.port })
    })
  })
}

/** Returns the path of the request's URL, or an empty string if it is malformed. Never throws. */
export function pathOf({ url = '/' }: IncomingMessage): string {
  return URL.canParse(url, 'http://server') ? new URL(url, 'http://server').pathname : ''
}

/** True if the request is for `path`, with or without a final slash. Undefined matches any path. */
export const isAt = (request: IncomingMessage, path: string | undefined): boolean =>
  path === undefined || pathOf(request).replace(/\/$/, '') === path.replace(/\/$/, '')

/** Answers `GET /health` with `health` as JSON, and refuses every other plain HTTP request. */
export function answerHealth(request: IncomingMessage, response: ServerResponse, health: object): void {
  if (pathOf(request) !== '/health') return refuseRequest(request, response)
  response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' })
  response.end(`${JSON.stringify(health)}\n`)
}

/**
 * Refuses a plain HTTP request: with 426 at `/` and at `path`, where WebSockets are accepted, and
 * with 404 elsewhere.
 */
export function refuseRequest(request: IncomingMessage, response: ServerResponse, path = '/'): void {
  const status = ['/', path].includes(pathOf(request)) ? 426 : 404
  response.writeHead(status, { 'content-type': 'text/plain' }).end('a WebSocket is needed\n')
}

/** Writes one line to stderr, with a timestamp. */
export function logLine(message: string): void {
  process.stderr.write(`${new Date().toISOString()} ${withoutSecrets(message).replace(/\p{Cc}+/gu, ' ')}\n`)
}
