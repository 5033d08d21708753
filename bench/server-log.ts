import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { WebSocket } from 'ws'
import { TIMES } from '../src/base/limits.ts'
import { SealedLog } from '../src/member/server-log/sealed-log.ts'
import { deriveSecretKeys } from '../src/signaling/secret-keys.ts'
import { costOf } from '../test/browser/process-cost.ts'
import { endProcess } from '../test/fixtures/end-process.ts'
import { machine } from './report.ts'

const ENSEMBLES = 1000
const BYTES = 1_000_000
/** So many snapshots are on their way to the server at a time. */
const BATCH_SIZE = 20
const WATCH_MS = 10_000
/** LevelDB goes on sorting what was stored for so many milliseconds at most. */
const SORTED_AFTER = 30_000
/** Each ensemble writes once in so many milliseconds. */
const WRITE_EVERY = 10_000
/** An idle leader asks the server at every other heartbeat. */
const HOLD_EVERY = 2 * TIMES.heartbeat

const cli = fileURLToPath(new URL('../lib/cli.js', import.meta.url))

/** The server as users run it. */
class Server {
  readonly folder = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  #process: ChildProcess | null = null
  #url = ''

  /** Resolves with the milliseconds until it listens. */
  async start(...more: readonly string[]): Promise<number> {
    const began = performance.now()
    const options = ['--listen', '127.0.0.1:0', '--connections-per-address', '10000', '--keep', this.folder, ...more]
    this.#process = spawn(process.execPath, [cli, 'signal', ...options], { stdio: ['ignore', 'pipe', 'inherit'] })
    const [line] = await once(this.#process.stdout as NonNullable<ChildProcess['stdout']>, 'data')
    this.#url = /ws:\S+/.exec(String(line))?.[0] ?? ''
    return performance.now() - began
  }

  socket(): WebSocket {
    return new WebSocket(this.#url)
  }

  /** Its own memory and that of files which it maps, in MB, and the CPU time so far, in ms. */
  get cost(): { readonly own: number; readonly files: number; readonly cpu: number } {
    const pid = this.#process?.pid ?? 0
    const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8')
    const of = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(rollup)?.[1]) / 1000
    return { own: of('Pss_Anon'), files: of('Pss_File'), cpu: costOf(pid).cpu }
  }

  async stop(): Promise<void> {
    if (this.#process !== null) await endProcess(this.#process, 'SIGTERM')
  }
}

/** One ensemble's log, as the page that votes with it has it open. */
interface Ensemble {
  readonly open: () => Promise<SealedLog>
  log: SealedLog | null
  /** Its last message was answered. */
  free: boolean
}

async function ensembleOf(server: Server, number: number): Promise<Ensemble> {
  const secret = new Uint8Array(32)
  new DataView(secret.buffer).setUint32(0, number)
  const { log: key, topic } = await deriveSecretKeys(secret, 'bench', crypto.subtle)
  const { signal: over } = new AbortController()
  const browser = secret.slice(0, 8)
  const open = () => SealedLog.open({ socket: server.socket(), key, topic, ensemble: 'e'.repeat(32), browser, over })
  return { open, log: null, free: true }
}

async function inParallel<T>(all: readonly T[], act: (one: T) => Promise<void>): Promise<void> {
  const waiting = [...all]
  const work = async (): Promise<void> => {
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) await act(next)
  }
  await Promise.all(Array.from({ length: BATCH_SIZE }, work))
}

/**
 * Does what the pages of open ensembles do: twice a second they ask whether they still have the
 * vote, and now and then they write. Returns a function that stops it.
 */
function live(ensembles: readonly Ensemble[], writes: boolean): () => void {
  const timers = ensembles.map((ensemble, i) => {
    let beats = i
    return setInterval(() => {
      const { log, free } = ensemble
      beats += 1
      if (log === null || !free) return
      ensemble.free = false
      const isTime = writes && beats % (WRITE_EVERY / HOLD_EVERY) === 0
      const record = { snapshot: false, end: `{"beat":${beats}}`, content: [new Uint8Array(200)] }
      void (isTime ? log.append(record) : log.hold()).then(() => {
        ensemble.free = true
      })
    }, HOLD_EVERY)
  })
  return () => timers.forEach(clearInterval)
}

const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Prints what the server takes while nothing else changes. */
async function watch(server: Server, what: string): Promise<void> {
  await wait(3000)
  const before = server.cost
  await wait(WATCH_MS)
  const { own, files, cpu } = server.cost
  const share = (100 * (cpu - before.cpu)) / WATCH_MS
  console.log(`| ${what} | ${own.toFixed(0)} MB | ${files.toFixed(0)} MB | ${share.toFixed(1)} % |`)
}

/** Measures one signaling server that keeps the data of a thousand ensembles. */
export async function benchServerLog(): Promise<void> {
  if (!existsSync(cli)) throw new Error('This measures the built command: run `npm run build` first.')
  const before = loadavg()
  const server = new Server()
  try {
    await server.start('--first-start')
    console.log('| | own memory | mapped files | CPU, of one core |\n| --- | --- | --- | --- |')
    await watch(server, 'nothing is stored')
    const ensembles = await Promise.all(Array.from({ length: ENSEMBLES }, (_, i) => ensembleOf(server, i)))
    const content = [new Uint8Array(BYTES)]
    const began = performance.now()
    await inParallel(ensembles, async (ensemble) => {
      const log = await ensemble.open()
      await log.append({ snapshot: true, end: '{"beat":0}', content })
      log.close()
    })
    const took = (performance.now() - began) / 1000
    await wait(SORTED_AFTER)
    await watch(server, `${ENSEMBLES} ensembles were stored, no page is open`)
    await server.stop()
    const start = await server.start()
    await watch(server, 'the same after a new start')
    await inParallel(ensembles, async (ensemble) => {
      ensemble.log = await ensemble.open()
      await ensemble.log.hold()
    })
    let stop = live(ensembles, false)
    await watch(server, 'each has a page open')
    stop()
    stop = live(ensembles, true)
    await watch(server, `and writes every ${WRITE_EVERY / 1000} s`)
    stop()
    for (const { log } of ensembles) log?.close()
    await watch(server, 'all pages were closed')
    console.log(`They were stored in ${took.toFixed(0)} s. With them, the server starts in ${start.toFixed(0)} ms.`)
    console.log(machine(before, []))
  } finally {
    await server.stop()
    rmSync(server.folder, { recursive: true, force: true, maxRetries: 5 })
  }
}
