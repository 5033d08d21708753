import { readFile, writeFile } from 'node:fs/promises'
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname, join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { createServer, type ViteDevServer } from 'vite'
import { IS_PREBUILT } from '../fixtures/prebuilt.ts'
import { buildBlankPage, buildGroup, GROUPS, type Site, type Sources, THIS_CHECKOUT } from './site.ts'
import { workerScript } from './worker-scripts.ts'

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.ts': 'text/javascript',
  '.css': 'text/css',
}

export interface Serving {
  /** `http://127.0.0.1:<port>`, without a slash at the end. */
  readonly origin: string
  close(): Promise<void>
}

const SAVED_SITE = join(THIS_CHECKOUT, 'out/test-site')

/** Builds the whole site once, for all stages of a run. */
export async function saveSite(): Promise<void> {
  const files = [...(await buildBlankPage())]
  for (const group of GROUPS) files.push(...(await buildGroup(group)))
  await writeFile(SAVED_SITE, serialize(new Map(files)))
}

/**
 * Serves the project's sources one by one, for a test that imports a module which the built site
 * lacks. It watches no file, because a page that reloads during a test loses its replica.
 */
const serveSources = (top: string): Promise<ViteDevServer> =>
  createServer({
    root: top,
    configFile: join(top, 'vite.config.ts'),
    logLevel: 'warn',
    appType: 'mpa',
    server: { middlewareMode: true, hmr: false, ws: false, watch: null },
  })

/**
 * Serves the pages of the tests, the benches and the demo, on a port of the system's choice. They
 * run the package in lib/, unless `sources` is given.
 */
export async function serve(sources?: Sources): Promise<Serving> {
  const isSaved = IS_PREBUILT && sources === undefined
  const site: Site = isSaved ? deserialize(await readFile(SAVED_SITE)) : await buildBlankPage(sources)
  const builds = new Map<readonly string[], Promise<Site>>()
  const builtFile = async (path: string): Promise<string | Uint8Array | undefined> => {
    const group = GROUPS.find((one) => one.includes(path.slice(1)))
    if (group !== undefined && !site.has(path)) {
      const build = builds.get(group) ?? buildGroup(group, sources)
      builds.set(group, build)
      for (const [name, file] of await build) site.set(name, file)
    }
    return site.get(path)
  }
  let vite: Promise<ViteDevServer> | null = null
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://here')
    const path = pathname === '/' ? '/index.html' : pathname
    const isWorker = /^\/test\/.*\/service-worker\.ts$/.test(path)
    const version = Number(searchParams.get('version')) || undefined
    const body = await (isWorker ? workerScript(path, version) : builtFile(path))
    if (body === undefined) {
      vite ??= serveSources(sources?.top ?? THIS_CHECKOUT)
      return (await vite).middlewares(request, response)
    }
    const caching = path.startsWith('/assets/') ? 'max-age=31536000, immutable' : 'no-cache'
    const type = TYPES[extname(path)] ?? 'application/octet-stream'
    response.writeHead(200, { 'content-type': type, 'cache-control': caching }).end(body)
  }
  const http = createHttpServer((request, response) => {
    answer(request, response).catch((error) => response.writeHead(500).end(String(error)))
  })
  await new Promise<void>((resolve, reject) => {
    http.once('error', reject)
    http.listen(0, '127.0.0.1', resolve)
  })
  return {
    origin: `http://127.0.0.1:${(http.address() as AddressInfo).port}`,
    async close() {
      http.closeAllConnections()
      await new Promise((resolve) => http.close(resolve))
      await (await vite)?.close()
    },
  }
}
