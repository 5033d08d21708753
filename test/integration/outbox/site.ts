import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import { type Change, outboxApi } from '../../../examples/outbox/server.ts'
import { withShippedLibrary } from '../../fixtures/shipped-library.ts'

const EXAMPLES = fileURLToPath(new URL('../../../examples', import.meta.url))
const TYPES: Readonly<Record<string, string>> = { '.js': 'text/javascript', '.css': 'text/css' }

const ip = (...commands: string[]): void => void execFileSync('ip', ['-batch', '-'], { input: commands.join('\n') })

/** Both ends of the link are in this namespace, so it leads nowhere. */
export const createInterfaces = (): void => ip('link set lo up', 'link add name outbox0 type veth peer name outbox1')

export async function buildPage(outDir: string): Promise<void> {
  const config = await withShippedLibrary({
    root: join(EXAMPLES, 'outbox'),
    configFile: join(EXAMPLES, 'vite.config.ts'),
    logLevel: 'error',
    build: { outDir, target: 'es2022' },
  })
  await build(config)
}

interface Seen {
  readonly method: string
  readonly path: string
  readonly key: string
  readonly offset: number
  /** 0 until the request is answered. */
  status: number
}

/**
 * The example's page and server, behind a network that fails. The page's files also load offline,
 * as they would from a service worker.
 */
export class Site {
  /** The requests for changes and uploads that have reached the server. */
  readonly requests: Seen[] = []
  readonly uploads: string
  /** Chunks of an upload from this offset on hang, and are counted in `stalled`. */
  stallsAt = Number.POSITIVE_INFINITY
  stalled = 0
  /** While true, the server applies changes, but its replies are lost. */
  losesReplies = false
  #isOnline = true
  readonly #open = new Set<ServerResponse>()
  readonly #hanging = new Set<ServerResponse>()
  readonly #api: RequestListener
  readonly #http = createServer()

  private constructor(page: string, uploads: string) {
    this.uploads = uploads
    this.#api = outboxApi(uploads)
    this.#http.on('request', (request, response) => {
      const { pathname } = new URL(request.url ?? '', this.url)
      if (pathname.startsWith('/api/')) return this.#forward(pathname, request, response)
      readFile(join(page, pathname === '/' ? 'index.html' : pathname)).then(
        (body) => response.writeHead(200, { 'content-type': TYPES[extname(pathname)] ?? 'text/html' }).end(body),
        () => response.writeHead(404).end(),
      )
    })
  }

  static async start(page: string, uploads: string): Promise<Site> {
    const site = new Site(page, uploads)
    site.setOnline(true)
    await once(site.#http.listen(0, '127.0.0.1'), 'listening')
    return site
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#http.address() as AddressInfo).port}`
  }

  #forward(path: string, request: IncomingMessage, response: ServerResponse): void {
    if (!this.#isOnline) return void response.destroy()
    this.#open.add(response.once('close', () => this.#open.delete(response)))
    const { method = '', headers } = request
    const seen = {
      method,
      path,
      key: String(headers['idempotency-key'] ?? ''),
      offset: Number(headers['upload-offset']),
      status: 0,
    }
    if (seen.offset >= this.stallsAt) {
      this.#hanging.add(response)
      return void this.stalled++
    }
    if (/changes|uploads/.test(path)) this.requests.push(seen)
    response.once('close', () => Object.assign(seen, { status: response.headersSent ? response.statusCode : 0 }))
    if (this.losesReplies && seen.key !== '') response.end = () => response.destroy()
    this.#api(request, response)
  }

  /** Lets all later chunks through, and resets the connections of those that hang. */
  endStall(): void {
    this.stallsAt = Number.POSITIVE_INFINITY
    for (const response of this.#hanging) response.destroy()
    this.#hanging.clear()
  }

  setOnline(isOnline: boolean): void {
    this.#isOnline = isOnline
    if (isOnline) {
      ip(
        'link set outbox0 up',
        'link set outbox1 up',
        'addr replace 10.77.0.2/24 dev outbox0',
        'route replace default via 10.77.0.1',
      )
    } else {
      ip('route del default', 'addr flush dev outbox0', 'link set outbox0 down', 'link set outbox1 down')
      for (const response of this.#open) response.destroy()
    }
  }

  async received(user: string): Promise<readonly Change[]> {
    return (await fetch(`${this.url}/api/outbox/received?user=${user}`)).json()
  }

  close(): void {
    this.#http.close().closeAllConnections()
  }
}
