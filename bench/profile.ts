import type { CDPSession, Page } from 'puppeteer-core'
import { AWAKE, type Puppet, Puppets } from '../test/browser/puppets.ts'
import { serve } from '../test/browser/serve.ts'
import { THIS_CHECKOUT } from '../test/browser/site.ts'
import { SETTLED_AFTER } from './workload.ts'

/** What DevTools call a CPU profile. Times are in microseconds. */
interface CpuProfile {
  readonly nodes: readonly { readonly id: number; readonly callFrame: { readonly functionName: string } }[]
  readonly samples: readonly number[]
  readonly timeDeltas: readonly number[]
}

const SAMPLE_EVERY_US = 200
const SHOWN = 6

/** Each load runs in a page whose replica follows. */
const WRITES = { op: 'setData', inFlight: 512, size: 100, warmUpMs: 500, measureMs: 3000 } as const
const TASKS = { kind: 'each', count: 64, warmUpMs: 500, measureMs: 3000 } as const

/**
 * Shows where three voting tabs spend their time: the share of each thread that is busy, and the
 * functions that take most of it. Native ones count by themselves: `postMessage` sends to another
 * tab or thread, `flush` and `write` are the journal's, `put` is IndexedDB's. Profiling slows the
 * work down, so only the shares count.
 */
export async function benchProfile(): Promise<void> {
  // The package's worker is minified, so its profile would have no names.
  const server = await serve({ top: THIS_CHECKOUT })
  // Hidden pages work like visible ones, as in the other benches.
  const puppets = new Puppets(server.origin, AWAKE)
  await puppets.start()
  try {
    const tabs = [await puppets.open(), await puppets.open(), await puppets.open()]
    await open(tabs, `${server.origin}/bench/pages/ensemble.html`, () => window.bench.open('bench'))
    const role = (): Promise<string> => window.bench.role()
    await show(tabs, '512 writes in flight', role, (page) => page.evaluate((load) => window.bench.run(load), WRITES))
    await open(tabs, `${server.origin}/bench/pages/tasks.html`, () => window.taskBench.open('tasks', 32))
    const taskRole = async (): Promise<string> => (await window.taskBench.state()).role
    await show(tabs, '64 tasks in flight', taskRole, (page) =>
      page.evaluate((load) => window.taskBench.run(load), TASKS),
    )
  } finally {
    await puppets.end()
    await server.close()
  }
}

async function open(tabs: readonly Puppet[], address: string, start: () => Promise<void>): Promise<void> {
  for (const { page } of tabs) {
    await page.goto(address)
    await page.waitForFunction(() => 'bench' in window || 'taskBench' in window, { polling: 50 })
    await page.evaluate(start)
  }
  await new Promise((resolve) => setTimeout(resolve, SETTLED_AFTER))
}

async function show(
  tabs: readonly Puppet[],
  title: string,
  role: () => Promise<string>,
  run: (page: Page) => Promise<unknown>,
): Promise<void> {
  const roles = await Promise.all(tabs.map(({ page }) => page.evaluate(role)))
  const loaded = tabs[roles.indexOf('following')]
  if (loaded === undefined) throw new Error('No tab follows.')
  const threads: { readonly name: string; readonly client: CDPSession }[] = []
  for (const [at, { page }] of tabs.entries()) {
    const name = `${tabs[at] === loaded ? 'tab with the load' : 'other tab'}, ${roles[at]}`
    threads.push({ name: `${name}: page`, client: await page.createCDPSession() })
    for (const worker of page.workers()) threads.push({ name: `${name}: worker`, client: worker.client })
  }
  await run(loaded.page)
  for (const { client } of threads) {
    await client.send('Profiler.enable')
    await client.send('Profiler.setSamplingInterval', { interval: SAMPLE_EVERY_US })
    await client.send('Profiler.start')
  }
  await run(loaded.page)
  console.log(title)
  for (const { name, client } of threads)
    console.log(`  ${name}: ${sharesOf((await client.send('Profiler.stop')).profile as CpuProfile)}`)
}

/**
 * How much of the time a thread was busy, and the functions that took most of it, the greatest
 * first. All are shares of the whole time, idle time included.
 */
function sharesOf({ nodes, samples, timeDeltas }: CpuProfile): string {
  const names = new Map(nodes.map(({ id, callFrame }) => [id, callFrame.functionName || 'without a name']))
  const times = new Map<string, number>()
  let all = 0
  for (const [at, id] of samples.entries()) {
    const [name = '', time = 0] = [names.get(id), timeDeltas[at]]
    times.set(name, (times.get(name) ?? 0) + time)
    all += time
  }
  const share = (time: number): string => `${Math.round((100 * time) / all)} %`
  const busy = [...times].filter(([name]) => name !== '(idle)').sort(([, a], [, b]) => b - a)
  const total = busy.reduce((sum, [, time]) => sum + time, 0)
  return `busy ${share(total)}; ${busy
    .slice(0, SHOWN)
    .map(([name, time]) => `${name} ${share(time)}`)
    .join(', ')}`
}
