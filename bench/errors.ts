// What retried HTTP errors cost in runners, each of which is replaced after its handler has thrown.
// The handlers load no model.
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Keeper } from '../src/index.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { serveFolder } from '../test/integration/package/static-server.ts'
import { libraries } from './builds.ts'
import { machine } from './report.ts'

type Start = Parameters<ReturnType<Keeper['queue']>['worker']>[0] & (() => unknown)

interface Measured {
  readonly ms: number
  readonly runners: number
}

/** Runs a job with one request for each URL. */
type Run = (urls: readonly string[]) => Promise<Measured>

const PAGE = `<!doctype html><link rel="icon" href="data:,">
<script type="module">window.tabkeeper = await import('./lib/index.js')</script>`

const HANDLERS = `import { serveTasks } from './lib/index.js'
serveTasks({
  async send(url) {
    const response = await fetch(url)
    if (!response.ok) throw new Error('HTTP ' + response.status)
    return response.text()
  },
})`

/** This function is also evaluated in a page, so it must be self-contained. */
async function measure(keeper: Keeper, start: Start, urls: readonly string[]): Promise<Measured> {
  const queue = keeper.queue(crypto.randomUUID())
  let runners = 0
  const counted = () => {
    runners++
    return start()
  }
  const worker = await queue.worker(counted as Start, { slots: 2 })
  const began = performance.now()
  const job = await queue.map('send', urls, { retry: { max: 1, backoff: 100 } })
  await job.result()
  const ms = performance.now() - began
  await worker.close()
  return { ms, runners }
}

async function inWebWorkers(folder: string, report: (run: Run) => Promise<void>): Promise<void> {
  // A deployed site lets the browser cache its modules.
  const site = await serveFolder(folder, { 'cache-control': 'max-age=3600' })
  const browser = await launchChromium(join(folder, 'profile'))
  try {
    const page = await browser.newPage()
    await page.goto(`${site.url}index.html`)
    await page.waitForFunction(() => 'tabkeeper' in window)
    await page.evaluate("tabkeeper.Keeper.open({ ensemble: 'bench' }).then((one) => void (window.keeper = one))")
    const start = "() => new Worker('./handlers.js', { type: 'module' })"
    await report((urls) => page.evaluate(`(${measure})(keeper, ${start}, ${JSON.stringify(urls)})`))
  } finally {
    await browser.close()
    await site.close()
  }
}

async function inProcesses(folder: string, report: (run: Run) => Promise<void>): Promise<void> {
  const urlOf = (file: string): URL => pathToFileURL(join(folder, file))
  const library: typeof import('../src/index.ts') = await import(urlOf('lib/index.js').href)
  const { nodeHost, processes }: typeof import('../src/node/index.ts') = await import(urlOf('lib/node.js').href)
  const keeper = await library.Keeper.open({ ensemble: 'bench', host: await nodeHost({ data: join(folder, 'data') }) })
  try {
    await report((urls) => measure(keeper, processes(urlOf('handlers.js'), { execArgv: [] }), urls))
  } finally {
    await keeper.close()
  }
}

/**
 * `npm run bench -- errors 1000` runs a job of twice that many requests in two slots: first without
 * errors, and then with a 503 for the first request of every second item.
 */
export async function benchErrors(): Promise<void> {
  const errors = Number(process.argv[3] ?? 1000)
  const load = loadavg()
  const failing = new Set<string | undefined>()
  let requests = 0
  const api = createServer(({ url }, response) => {
    requests++
    const headers = { 'access-control-allow-origin': '*', 'cache-control': 'no-store' }
    response.writeHead(failing.delete(url) ? 503 : 200, headers).end('ok')
  })
  await new Promise<void>((resolve) => api.listen(0, '127.0.0.1', resolve))
  const { port } = api.address() as AddressInfo
  const urls = Array.from({ length: 2 * errors }, (_, at) => `http://127.0.0.1:${port}/${at}`)
  const reportAs = (title: string) => async (run: Run) => {
    for (const count of [0, errors]) {
      for (let at = 0; at < count; at++) failing.add(`/${2 * at}`)
      requests = 0
      const { ms, runners } = await run(urls)
      console.log(`${title}, ${count} errors: ${(ms / 1000).toFixed(1)} s, ${runners} runners, ${requests} requests`)
    }
  }
  const top = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  try {
    for (const [build, lib] of Object.entries(await libraries())) {
      const folder = join(top, build)
      cpSync(lib, join(folder, 'lib'), { recursive: true })
      symlinkSync(fileURLToPath(new URL('../node_modules', import.meta.url)), join(folder, 'node_modules'), 'junction')
      writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
      writeFileSync(join(folder, 'index.html'), PAGE)
      writeFileSync(join(folder, 'handlers.js'), HANDLERS)
      await inWebWorkers(folder, reportAs(`${build} build, Web Workers`))
      await inProcesses(folder, reportAs(`${build} build, child processes`))
    }
    console.log(machine(load, []))
  } finally {
    api.close()
    rmSync(top, { recursive: true, force: true, maxRetries: 5 })
  }
}
