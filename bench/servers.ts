import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { launchChromium } from '../test/browser/chromium.ts'
import { costOf, cpuWithChildren } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import { Client, hex, SNAPSHOT } from '../test/integration/servers/client.ts'
import { type CommandHost, LevelHost, PostgresHost, type ServerHost } from '../test/integration/servers/hosts.ts'
import { WorkerdHost } from '../test/integration/servers/workerd.ts'
import { machine, median, percentile } from './report.ts'
import { openPair } from './server-vote.ts'

const CLI = [fileURLToPath(new URL('../lib/cli.js', import.meta.url))] as const
const ROUNDS = 3
const WRITES = 300
/** An ensemble of two pages has three connections, so the last step has 9,999. */
const STEPS = [1000, 3333] as const
// Times are in milliseconds.
const HOLD_EVERY = 500
const WRITE_EVERY = 10_000
const WATCH_MS = 10_000
const IDLE_MS = 30_000
/** Cloudflare bills this many incoming messages as one request. */
const MESSAGES_PER_REQUEST = 20

const row = (...cells: readonly (string | number)[]): void => console.log(`| ${cells.join(' | ')} |`)
const head = (...cells: readonly string[]): void => {
  console.log()
  row(...cells)
  row(...cells.map(() => '---'))
}

const spread = (times: readonly number[], quantile: number, digits: number): string =>
  `${median(times).toFixed(digits)} / ${percentile(
    times.toSorted((a, b) => a - b),
    quantile,
  ).toFixed(digits)} ms`

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
  await work()
  return performance.now() - began
}

/** The time from a block to its confirmation, on all stores in turns. */
async function latency(hosts: Readonly<Record<string, ServerHost>>): Promise<void> {
  const times = new Map(Object.keys(hosts).map((name) => [name, [] as number[]]))
  for (let round = 0; round < ROUNDS; round++)
    for (const [name, host] of Object.entries(hosts)) {
      const log = await Client.log(host.urls[0] as string, hex())
      await log.append(SNAPSHOT)
      for (let i = 0; i < WRITES; i++) times.get(name)?.push(await timed(() => log.append()))
      await log.close()
    }
  head('store', 'a write, median / p95', 'ratio of the medians')
  const [first = []] = times.values()
  for (const [name, all] of times) row(name, spread(all, 0.95, 1), (median(all) / median(first)).toFixed(1))
}

/** Two idle pages whose vote is at the server: they announce themselves, and the leader holds and writes. */
async function openEnsemble(url: string, answers: (ms: number | null) => void, over: AbortSignal): Promise<void> {
  const topic = hex()
  const [log, ...pages] = await Promise.all([Client.log(url, topic), Client.to(url, topic), Client.to(url, topic)])
  for (const page of pages) page.say({ type: 'subscribe', topics: [topic, `${topic}/${hex()}`] })
  await log.append(SNAPSHOT)
  const beats = WRITE_EVERY / HOLD_EVERY
  void (async () => {
    await sleep(Math.random() * HOLD_EVERY)
    for (let beat = Math.floor(Math.random() * beats); !over.aborted; beat++) {
      const began = performance.now()
      const isDue = beat % beats === 0
      if (isDue) for (const page of pages) page.say({ type: 'publish', topic, signal: 'x'.repeat(300) })
      const { type } = await (isDue ? log.append() : log.hold())
      const took = performance.now() - began
      if (type !== 'stored' && type !== 'holds') return answers(null)
      answers(took)
      await sleep(Math.max(0, HOLD_EVERY - took))
    }
    for (const { socket } of [log, ...pages]) socket.terminate()
  })()
}

const cpuOfDatabase = (host: CommandHost): number =>
  host instanceof PostgresHost ? cpuWithChildren(host.database.pid) : 0

async function capacity(name: string, host: CommandHost): Promise<void> {
  const over = new AbortController()
  let [opened, failed, times] = [0, 0, [] as number[]]
  const answers = (ms: number | null): unknown => (ms === null ? failed++ : times.push(ms))
  const costs = () => host.programs.map(({ pid }) => costOf(pid))
  const cpu = (): number[] => [costs().reduce((sum, one) => sum + one.cpu, 0), cpuOfDatabase(host)]
  await host.start('--first-start', '--connections-per-address', '10000')
  try {
    for (const step of STEPS) {
      const open = async (): Promise<void> => {
        while (opened < step) await openEnsemble(host.urls[opened++ % host.urls.length] as string, answers, over.signal)
      }
      await Promise.all(Array.from({ length: 100 }, open))
      await sleep(2000)
      times = []
      const before = cpu()
      const took = await timed(() => sleep(WATCH_MS))
      const [server, database] = cpu().map((ms, i) => `${((100 * (ms - (before[i] as number))) / took).toFixed(0)} %`)
      const memory = costs().reduce((sum, one) => sum + one.memory, 0) / 1e6
      const answered = spread(times, 0.99, 0)
      row(
        name,
        step,
        answered,
        failed,
        server ?? '',
        host instanceof PostgresHost ? (database ?? '') : '',
        `${memory.toFixed(0)} MB`,
      )
    }
  } finally {
    over.abort()
    await host.end()
  }
}

/** Counts what two real idle tabs send to a Durable Object that has their vote. */
async function idleRequests(host: ServerHost): Promise<void> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const [site, browser] = [await serve(), await launchChromium(profile)]
  let [messages, connections] = [0, 0]
  browser.on('page', (page) =>
    page.on('websocket', (socket) => {
      connections += 1
      // The runtime answers pings itself.
      socket.on('framesent', ({ payload }) => String(payload).includes('"ping"') || messages++)
    }),
  )
  try {
    await openPair(browser, site.origin, host.url, { vote: 'at the server', roundTrip: 0 })
    await sleep(5000)
    ;[messages, connections] = [0, 0]
    const hours = (await timed(() => sleep(IDLE_MS))) / 3_600_000
    const requests = (connections + messages / MESSAGES_PER_REQUEST) / hours
    console.log(
      `\nTwo idle tabs send ${(messages / hours).toFixed(0)} messages an hour: ${requests.toFixed(0)} requests.`,
    )
  } finally {
    await browser.close()
    await site.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** Measures the signaling server on each of its stores. Needs PostgreSQL and nginx. */
export async function benchServers(): Promise<void> {
  if (!existsSync(CLI[0])) throw new Error('This measures the built package: run `npm run build` first.')
  const before = loadavg()
  const objects = new WorkerdHost(undefined, 'lib/cloudflare.js')
  const hosts = { LevelDB: new LevelHost(CLI), PostgreSQL: new PostgresHost(1, CLI), 'Durable Object': objects }
  try {
    for (const host of Object.values(hosts)) await host.start('--first-start')
    await latency(hosts)
    await idleRequests(objects)
  } finally {
    for (const host of Object.values(hosts)) await host.end()
  }
  head('', 'open ensembles', 'an answer, median / p99', 'refused', 'CPU of the processes', 'of the database', 'memory')
  await capacity('LevelDB', new LevelHost(CLI))
  await capacity('PostgreSQL, one process', new PostgresHost(1, CLI))
  await capacity('PostgreSQL, two processes', new PostgresHost(2, CLI))
  console.log(machine(before, []))
}
