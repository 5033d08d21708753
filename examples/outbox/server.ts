// The example's API, which `npm start` and `npx vite examples` serve. It gives a token to anyone
// who asks and fails on request, so do not deploy it. A real server must copy two things: the
// idempotency key, and a confirmation that no sign-in page gives.
import { randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { FileStore } from '@tus/file-store'
import { Server } from '@tus/server'

const API = '/api/outbox'
/** How long a rate limit or an outage lasts, in milliseconds. */
const FAULT_MS = 8000

export interface Change {
  readonly key: string
  readonly doc: string
  readonly text: string
  /** The size of the attachment, if the change is one. */
  readonly bytes: number | undefined
}

/** Returns the listener for requests below `/api/outbox`. It stores uploads in `directory`. */
export function outboxApi(directory: string): RequestListener {
  const datastore = new FileStore({ directory })
  const tus = new Server({ path: `${API}/uploads`, datastore, relativeLocation: true, maxSize: 2 ** 30 })
  const users = new Map<string, string>()
  const changes = new Map<string, Map<string, Change>>()
  let outage = { status: 503, until: 0 }
  let refusesNext = false

  function fail(status: number): void {
    if (status === 401) users.clear()
    else if (status === 409) refusesNext = true
    else outage = { status: status === 429 ? 429 : 503, until: Date.now() + FAULT_MS }
  }

  async function apply(user: string, request: IncomingMessage): Promise<[status: number, body?: string]> {
    const key = request.headers['idempotency-key']
    const { doc, text, upload } = Object(await json(request).catch(() => null))
    if (typeof key !== 'string' || typeof doc !== 'string' || typeof text !== 'string')
      return [400, 'A change needs an idempotency key, a document and a text']
    const file = typeof upload === 'string' ? await datastore.getUpload(basename(upload)) : undefined
    if (file?.offset !== file?.size) return [400, 'The upload is incomplete']
    // With a database, check the key and store the change in one transaction.
    const applied = changes.get(user) ?? new Map<string, Change>()
    if (applied.has(key)) return [204]
    if (refusesNext) {
      refusesNext = false
      return [409, 'The document is locked']
    }
    changes.set(user, applied.set(key, { key, doc, text, bytes: file?.size }))
    return [204]
  }

  async function route(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost')
    const action = `${request.method} ${pathname.slice(API.length)}`
    const named = searchParams.get('user') ?? ''
    const reply = (status: number, body = ''): void => {
      // A browser reads no response until it has sent the whole request.
      request.resume()
      response.writeHead(status, { 'content-type': 'text/plain', 'cache-control': 'no-store' }).end(body)
    }
    if (action === 'GET /received') return reply(200, JSON.stringify([...(changes.get(named)?.values() ?? [])]))
    if (action === 'POST /fault') {
      fail(Number(searchParams.get('status')))
      return reply(200)
    }
    if (action === 'POST /token') {
      const token = randomUUID()
      users.set(`Bearer ${token}`, named)
      return reply(200, JSON.stringify({ token }))
    }
    if (Date.now() < outage.until) {
      response.setHeader('retry-after', Math.ceil((outage.until - Date.now()) / 1000))
      return reply(outage.status, outage.status === 429 ? 'Too many requests' : 'The server is down')
    }
    const user = users.get(request.headers.authorization ?? '')
    if (user === undefined) return reply(401, 'The token has expired')
    if (pathname.startsWith(`${API}/uploads`)) await tus.handle(request, response)
    else if (action === 'POST /changes') reply(...(await apply(user, request)))
    else reply(404)
  }

  return (request, response) =>
    route(request, response).catch((error: unknown) => {
      console.error(error)
      response.statusCode = 500
      response.end()
    })
}

/** Returns the API as a middleware. Its uploads are deleted when this process exits. */
export function outboxMiddleware(): (request: IncomingMessage, response: ServerResponse, next: () => void) => void {
  let api: RequestListener | undefined
  return (request, response, next) => {
    if (!request.url?.startsWith(`${API}/`)) return next()
    if (api === undefined) {
      const directory = mkdtempSync(join(tmpdir(), 'tabkeeper-outbox-'))
      process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
      api = outboxApi(directory)
    }
    api(request, response)
  }
}
