// Serves the demo and the examples as `npm start` does, in a process that a test can kill.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import { folderOf } from '../../scripts/kept-signal.ts'
import { buildExamples } from '../../scripts/site/examples.ts'
import { test as base } from './fixtures.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))

async function buildSite(): Promise<string> {
  const outDir = mkdtempSync(join(tmpdir(), 'tabkeeper-site-'))
  process.once('exit', () => rmSync(outDir, { recursive: true, force: true }))
  await build({ root: top, logLevel: 'error', build: { outDir, minify: false } })
  await buildExamples(join(outDir, 'examples'), undefined)
  return outDir
}

let built: Promise<string> | undefined

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

export class StartedSite {
  #process: ChildProcess | null = null
  port = 0

  get origin(): string {
    return `http://127.0.0.1:${this.port}`
  }

  /** Listens at `port`, or at the next free one. */
  async start(port: number = this.port): Promise<void> {
    built ??= buildSite()
    const script = new URL('./started-site-process.ts', import.meta.url)
    const child = fork(script, [await built, String(port)], { execArgv: [] })
    this.#process = child
    this.port = await new Promise<number>((resolve, reject) => {
      child.once('message', (actual) => resolve(Number(actual)))
      child.once('exit', (code) => reject(new Error(`The site's server exited with ${code}.`)))
    })
  }

  async kill(): Promise<void> {
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit')
  }

  /** Kills the server, and deletes its store. */
  async destroy(): Promise<void> {
    await this.kill()
    rmSync(folderOf(this.port), { recursive: true, force: true })
  }
}

export const test = base.extend<{ readonly site: StartedSite }>({
  site: async ({ complaints }, use) => {
    const site = new StartedSite()
    await site.start(await freePort())
    await use(site)
    await site.destroy()
    // Browsers log each attempt to reach a server that is down.
    complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('ERR_CONNECTION_')))
  },
})
