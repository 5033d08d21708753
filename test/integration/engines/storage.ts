// `npm run test:webkit -- [--reloads N] [--aborts] [--dead-blobs] [--closes] [--cost]` tries
// WebKit's storage: see ../README.md.
import { deepEqual } from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { chromiumArgs, findChromium } from '../../browser/chromium.ts'
import { SWITCH_ON } from '../../browser/debug-log.ts'
import { serve } from '../../browser/serve.ts'
import { openBlank, untilLoaded } from './blank-page.ts'
import type { Browser, Tab } from './browser.ts'
import { launch } from './engines.ts'
import { cpuTime, killFamily } from './process.ts'
import { Trail, within } from './trail.ts'
import { launchWebKit } from './webkit.ts'

const { values } = parseArgs({
  options: {
    reloads: { type: 'string', default: '0' },
    aborts: { type: 'boolean' },
    'dead-blobs': { type: 'boolean' },
    closes: { type: 'boolean' },
    cost: { type: 'boolean' },
  },
})
const reloads = Number(values.reloads)
if (!Number.isInteger(reloads) || !(reloads > 0 || Object.values(values).includes(true))) {
  console.error('Pass --reloads with a positive number, --aborts, --dead-blobs, --closes or --cost.')
  process.exit(2)
}

const site = await serve()
const trail = new Trail()
const counts = { passed: 0, failed: 0 }

const call = (tab: Tab, text: string): Promise<unknown> =>
  within(trail.step(text, tab.run(`import('/test/browser/pages/storage-faults.ts').then((page) => page.${text})`)))

/** Runs one trial in a new profile, and prints its summary. */
async function trial(
  start: (profile: string) => Promise<Browser>,
  act: (tab: Tab, browser: Browser) => Promise<string>,
): Promise<void> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-storage-'))
  const browser = await start(profile)
  browser.onlog = trail.log
  try {
    console.log(`${browser.version}: ${await act(await openBlank(browser, site.origin), browser)}`)
    counts.passed++
  } catch (error) {
    console.log(`FAILED: ${error}\n${trail.report()}`)
    counts.failed++
  } finally {
    await browser.kill()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}

async function reloadUnderLoad(tab: Tab): Promise<string> {
  await tab.run(`(() => { ${SWITCH_ON} })()`)
  await call(tab, 'checkAndKeepBusy(0)')
  for (let round = 1; round <= reloads; round++) {
    await within(
      trail.step(
        'reload',
        tab.reload().then(() => untilLoaded(tab)),
      ),
    )
    await call(tab, `checkAndKeepBusy(${round})`)
    if (round % 10 === 0) console.log(`${round} reloads after ${Math.round(performance.now() / 1000)} s`)
  }
  return `${reloads} reloads have locked nothing and lost nothing`
}

async function abortEach(tab: Tab): Promise<string> {
  let aborted = 0
  while (await call(tab, `jobWithAbort(${aborted + 1}, false)`)) aborted++
  if (aborted === 0) throw new Error('No transaction was aborted.')
  return `the job has survived the abort of each of its ${aborted} transactions`
}

/** Adds a job in which every tenth input has died with the network process. */
async function mapDeadBlobs(tab: Tab, { pid }: Browser): Promise<string> {
  // A dead Blob keeps its size only if that was read before.
  await tab.run(
    `(window.dead = Array.from({ length: 8 }, () => new Blob(['dead']))).map((one, n) => n % 2 && one.size)`,
  )
  if (killFamily(pid, 'WebKitNetwork') === 0) throw new Error('There is no network process.')
  const outcomes = await within(
    tab.run(`(async () => {
      while (!(await new Blob(['.']).text().catch(() => ''))) await new Promise((resolve) => setTimeout(resolve, 100))
      const queue = (await tabkeeper.Keeper.open({ ensemble: 'dead' })).queue('texts')
      await queue.worker({ read: (blob) => blob.text() })
      const job = await queue.map('read', Array.from({ length: 80 }, (_, n) => dead[(n - 5) / 10] ?? new Blob([n])))
      const outcomes = []
      try {
        for await (const { index, value } of job) outcomes[index] = value
      } catch {
        for (const { index, failure } of await job.failures()) outcomes[index] = failure.name
      }
      return outcomes
    })()`),
  )
  deepEqual(
    outcomes,
    Array.from({ length: 80 }, (_, n) => (n % 10 === 5 ? 'UnreadableInput' : `${n}`)),
  )
  return 'only the dead inputs have failed'
}

/**
 * Closes keepers while they read their files, and signs out. About one in ten workers that are
 * terminated during a transaction keeps the database of files open, so that it cannot be deleted.
 */
async function closeAmidFiles(tab: Tab): Promise<string> {
  const left = await within(
    tab.run(`(async () => {
      let id
      for (let round = 0; round < 12; round++) {
        const keeper = await tabkeeper.Keeper.open({ ensemble: 'closed' })
        id = (await keeper.inspect()).ensembleId
        await keeper.queue('files').add('save', new Blob([round]))
        // Each inspection lists the files, in a transaction of its own.
        const read = async () => {
          for (;;) await keeper.inspect()
        }
        const readers = Promise.allSettled(Array.from({ length: 100 }, read))
        await keeper.inspect()
        await keeper.close()
        await readers
      }
      await tabkeeper.Keeper.forget({ ensemble: 'closed', force: true })
      const left = async () => (await indexedDB.databases()).map(({ name }) => name).filter((name) => name.includes(id))
      for (let waits = 0; waits < 240 && (await left()).length > 0; waits++)
        await new Promise((resolve) => setTimeout(resolve, 250))
      return left()
    })()`),
  )
  deepEqual(left, [])
  return 'a sign-out has deleted the databases of keepers that were closed amid transactions'
}

/** Measures the CPU time of the whole browser for sequential calls, as the median of three rounds. */
async function measureCost(tab: Tab, { pid }: Browser): Promise<string> {
  await tab.run(
    `tabkeeper.Keeper.open({ ensemble: 'cost' }).then((one) => (window.keeper = one).create('/a', 'x')).then(() => null)`,
  )
  const cost = async (request: string, count: number): Promise<string | undefined> => {
    const rounds: number[] = []
    for (let round = 0; round < 4; round++) {
      const before = cpuTime(pid)
      await tab.run(`(async () => { for (let n = 0; n < ${count}; n++) await keeper.${request} })()`)
      // The first round only warms up.
      if (round > 0) rounds.push((cpuTime(pid) - before) / count)
    }
    return rounds.sort((a, b) => a - b)[1]?.toFixed(2)
  }
  return `a read takes ${await cost("getData('/a')", 2000)} ms of CPU time, a write ${await cost("setData('/a', 'y')", 200)} ms`
}

/** With WebKit's user agent, Chromium runs the code for WebKit, which shows what that would cost. */
const chromium =
  (...args: readonly string[]) =>
  async (userDataDir: string): Promise<Browser> => {
    const { executablePath, env } = await findChromium()
    const browser = await launch({
      executablePath,
      env: { ...process.env, ...env },
      args: [...chromiumArgs(), ...args],
      userDataDir,
    })
    return Object.assign(browser, { version: [browser.version, ...args].join(' ') })
  }

if (reloads > 0) await trial(launchWebKit, reloadUnderLoad)
if (values.aborts) await trial(launchWebKit, abortEach)
if (values['dead-blobs']) await trial(launchWebKit, mapDeadBlobs)
if (values.closes) await trial(launchWebKit, closeAmidFiles)
if (values.cost)
  for (const start of [launchWebKit, chromium(), chromium('--user-agent=AppleWebKit/605')])
    await trial(start, measureCost)
await site.close()
console.log(`${counts.passed} passed, ${counts.failed} failed`)
process.exit(counts.failed > 0 ? 1 : 0)
