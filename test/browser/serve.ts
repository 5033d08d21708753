import { readFile, writeFile } from 'node:fs/promises'
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { deserialize, serialize } from 'node:v8'
import { build, createServer, type Plugin, type ViteDevServer } from 'vite'
import { IS_PREBUILT } from '../fixtures/prebuilt.ts'
import { edited, type Mutant } from '../simulation/mutant.ts'

const THIS_CHECKOUT = join(dirname(fileURLToPath(import.meta.url)), '../..')

/**
 * These pages are built once, so that each loads a few files instead of some two hundred modules.
 */
const PAGES = [
  'index.html',
  'test/browser/pages/blank.html',
  'test/browser/pages/files.html',
  'test/browser/pages/platform.html',
  'bench/pages/ensemble.html',
  'bench/pages/tasks.html',
]

/**
 * Released builds are served as they are. Vite would add its client, which connects to a fixed port
 * and complains if another run of tests had that port and has ended.
 */
const RELEASED = /^\/test\/fixtures\/releases\/\d[\w.-]*\/page\/([\w-]+\.js)?$/
/** The page in the folder of each released build. */
const RELEASED_PAGE = `<!doctype html>
<meta charset="utf-8" />
<link rel="icon" href="data:," />
<title>Tabkeeper test page of a release</title>
<script type="module">window.tabkeeper = await import('./tabkeeper.js')</script>
`

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
}

export interface Serving {
  /** `http://127.0.0.1:<port>`, without a slash at the end. */
  readonly origin: string
  close(): Promise<void>
}

/** Applies a mutant to the sources as they are read. */
const mutating = ({ name, edits }: Mutant): Plugin => ({
  name: 'mutant',
  enforce: 'pre',
  transform: (source, id) =>
    edits.filter(({ file }) => id.endsWith(file)).reduce((text, edit) => edited(name, text, edit), source),
})

/** The built pages and their assets, by their paths in the site. */
type Site = ReadonlyMap<string, string | Uint8Array>

const SAVED_SITE = join(THIS_CHECKOUT, 'out/test-site')

export const saveSite = async (): Promise<void> => writeFile(SAVED_SITE, serialize(await buildSite(THIS_CHECKOUT)))

async function buildSite(top: string, mutant?: Mutant): Promise<Site> {
  const built = await build({
    ...(mutant && { plugins: [mutating(mutant)], worker: { plugins: () => [mutating(mutant)] } }),
    root: top,
    configFile: join(top, 'vite.config.ts'),
    base: '/',
    logLevel: 'warn',
    // Stack traces stay readable, and nothing is on the disk that another run could find.
    build: {
      write: false,
      minify: false,
      rolldownOptions: { input: PAGES.map((page) => join(top, page)), checks: { pluginTimings: false } },
    },
  })
  if (!('output' in built)) throw new Error('The pages were not built in one go.')
  return new Map(built.output.map((file) => [`/${file.fileName}`, file.type === 'chunk' ? file.code : file.source]))
}

/**
 * Serves the project's sources one by one, for a test that imports a module which the built pages
 * do not export. It watches no file, because a page that reloads during a test loses its replica.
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
 * Serves the pages of the tests, the benches and the demo, on a port of the system's choice. With a
 * `mutant`, their library is broken on purpose.
 */
export async function serve(top = THIS_CHECKOUT, mutant?: Mutant): Promise<Serving> {
  const isSaved = IS_PREBUILT && top === THIS_CHECKOUT && mutant === undefined
  const site: Site = isSaved ? deserialize(await readFile(SAVED_SITE)) : await buildSite(top, mutant)
  let sources: Promise<ViteDevServer> | null = null
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { pathname } = new URL(request.url ?? '/', 'http://here')
    const path = pathname === '/' ? '/index.html' : pathname
    if (RELEASED.test(path) && path.endsWith('/'))
      return void response.writeHead(200, { 'content-type': 'text/html' }).end(RELEASED_PAGE)
    const body = RELEASED.test(path) ? await readFile(join(top, path)) : site.get(path)
    if (body === undefined) {
      sources ??= serveSources(top)
      return (await sources).middlewares(request, response)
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
      await (await sources)?.close()
    },
  }
}
