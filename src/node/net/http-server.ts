import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import type { Address } from './address.ts'

/**
 * Starts a server. Resolves with the address that it is bound to; port 0 takes any free one.
 * Rejects if it cannot be bound.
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

/** The path of the request's URL; empty if that cannot be parsed. Never throws. */
export function pathOf({ url = '/' }: IncomingMessage): string {
  return URL.canParse(url, 'http://server') ? new URL(url, 'http://server').pathname : ''
}

/**
 * Answers `GET /health` with `health` as JSON, and refuses all else: the rest needs a WebSocket.
 */
export function answerHealth(request: IncomingMessage, response: ServerResponse, health: object): void {
  const path = pathOf(request)
  if (path !== '/health') {
    response.writeHead(path === '/' ? 426 : 404, { 'content-type': 'text/plain' }).end('a WebSocket is needed\n')
    return
  }
  response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' })
  response.end(`${JSON.stringify(health)}\n`)
}
