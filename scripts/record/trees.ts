// Records the trees and files that today's task queue stores, for test/unit/tasks.
//
//   node scripts/record/trees.ts <release>
//
// The scene `queues` has one queue for each function of QUEUES, and stored-trees.slow.test.ts
// finishes their work. Add a queue when a release stores something new.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { AnyTasks, TaskContext } from '../../src/task-model/task-types.ts'
import type { TaskQueue } from '../../src/tasks/task-queue.ts'
import { RECORDINGS } from '../../test/fixtures/recordings.ts'
import { Browser } from '../../test/unit/files/stage.ts'
import { Application, PASTS } from '../../test/unit/tasks/ageing-application.ts'
import { AgeingTabs } from '../../test/unit/tasks/ageing-tabs.ts'
import { numbers } from '../../test/unit/tasks/executor-tabs.ts'
import { type FilePage, photo } from '../../test/unit/tasks/file-queue-tabs.ts'
import { saveTree } from '../../test/unit/tasks/tree-recording.ts'

// A stored error's stack would name the folders of this machine.
Error.stackTraceLimit = 0

/** Tests use other seeds, so their random ids differ from the recorded ones. */
const SEED = 1_000_003
const HOUR = 3_600_000

type Store = (queue: TaskQueue<AnyTasks>, page: FilePage, tabs: AgeingTabs) => Promise<unknown>

const never = (): Promise<never> => new Promise(() => undefined)
const ignore = (): void => undefined
const sleep = ({ tab }: FilePage, ms: number): Promise<void> =>
  new Promise((resolve) => void tab.clock.after(ms, resolve))

function run(input: unknown): unknown {
  if (input === 'bad') throw new Error('bad input')
  return input === 'file' ? photo() : input
}

/** Leaves a job whose page is still adding, and has stored 20 rows. */
async function importRows(queue: TaskQueue<AnyTasks>, page: FilePage, options: object): Promise<void> {
  async function* rows(): AsyncGenerator<number> {
    yield* numbers(20)
    await never()
  }
  await queue.configure({ keep: 0 })
  await queue.worker({ run })
  await queue.map('run', rows(), { id: 'j', batches: false, ...options })
  await sleep(page, 25_000)
}

const QUEUES: Record<string, Store> = {
  async ended(queue) {
    await queue.worker({ run })
    const inputs = { plain: { n: 1 }, values: new Map([[1, 2n]]), file: 'file', failed: 'bad' }
    for (const [id, input] of Object.entries(inputs))
      await (await queue.add('run', input, { id })).result().catch(ignore)
    await (await queue.add('other', 0, { id: 'cancelled' })).cancel()
  },

  async open(queue) {
    await queue.add('run', new Map([[1, 2n]]), { id: 'values' })
    await queue.add('run', photo(), { id: 'file', requires: { gpu: 1 } })
    await queue.add('run', 'keyed', { id: 'keyed', dedup: { key: 'k' } })
    await queue.add('join', null, { id: 'dependent', after: ['keyed'] })
    await queue.add('run', 'delayed', { id: 'delayed', delay: HOUR })
  },

  async running(queue, page) {
    const hang = (_input: unknown, { saveCheckpoint }: TaskContext) => saveCheckpoint(new Set([1])).then(never)
    await queue.worker({ run: hang }, { labels: { gpu: 1 } })
    const dedup = { key: 'k', mode: 'rerun' } as const
    await queue.add('run', 'first', { id: 'first', dedup })
    await sleep(page, 500)
    await queue.add('run', 'again', { id: 'again', dedup })
  },

  async scheduled(queue) {
    await queue.schedule('hourly', { every: HOUR }, { name: 'run', input: new Set(['hourly']) })
  },

  async paused(queue) {
    await queue.configure({ concurrency: 2 })
    await queue.pause()
    await queue.add('run', 1, { id: 't' })
  },

  /** The tasks share a transaction, so only their nonces have their order. */
  async ordered(queue) {
    await queue.addAll(numbers(30).map((n) => ({ name: 'run', input: n, options: { id: `t${99 - n}` } })))
  },

  async uncopied(queue) {
    await queue.add('run', photo(), { id: 't', waitForCopy: false })
  },

  async jobs(queue, page) {
    const worker = await queue.worker({ run })
    const inputs = numbers(40).map((n) => (n === 30 ? 'bad' : n === 35 ? 'file' : n))
    await (await queue.map('run', inputs, { id: 'ended' })).added
    await queue.drained()
    await worker.close()
    await sleep(page, 50)
    const photos = numbers(60).map((n) => photo(`${n}`))
    await (await queue.map('read', photos, { id: 'unfinished', shared: 'settings' })).added
  },

  async 'paused-job'(queue) {
    const job = await queue.map('run', numbers(40), { id: 'j', meta: 'kept' })
    await job.added
    await job.pause()
  },

  importing: (queue, page) => importRows(queue, page, {}),
  /** Retention has deleted the items, so only the ledger remembers them. */
  expiring: (queue, page) => importRows(queue, page, { keepFor: 0 }),

  /**
   * A batch has split at a failure, and has kept its input. It waits to run again, because the
   * browser with its results has left.
   */
  async split(queue, page, tabs) {
    const render = (n: number): File => (n === 43 ? (run('bad') as never) : photo(`${n}`))
    const phone = await tabs.page({}, new Browser(tabs, 'b2'))
    await phone.another('split').worker({ render })
    await (await queue.map('render', numbers(60), { id: 'j' })).added
    await queue.drained()
    phone.tab.host.close()
    await phone.tab.client.close()
    await sleep(page, 500)
    for await (const { id } of queue.tasks({ state: 'done' })) if (id !== 'j') await queue.handle('render', id).retry()
  },

  async stopped(queue) {
    await queue.configure({ eachGroup: { ordered: true, stopOnFailure: true } })
    await queue.worker({ run })
    const bad = await queue.add('run', 'bad', { id: 'bad', group: 'g' })
    await queue.add('run', 'next', { id: 'next', group: 'g' })
    await bad.result().catch(ignore)
  },

  /** The page sends nothing after it has deleted 20 items. */
  async 'half-deleted'(queue, page) {
    await queue.worker({ run }, { slots: 8 })
    const inputs = numbers(60).map((n) => (n % 25 === 0 ? 'file' : n))
    const job = await queue.map('run', inputs, { id: 'j', batches: false })
    await job.result()
    const { client } = page.tab
    const multi = client.multi.bind(client)
    let deleted = 0
    await new Promise<void>((resolve) => {
      client.multi = (ops, options) => {
        if (ops.some(({ op, path }) => op === 'delete' && /j:\w+:\d+$/.test(path))) deleted++
        if (deleted === 20) {
          client.multi = never
          client.delete = never
          resolve()
        }
        return multi(ops, options)
      }
      void job.delete()
    })
  },
}

/** All sessions are still open, as after the end of a browser. */
async function recordQueues(release: string): Promise<void> {
  const tabs = new AgeingTabs(SEED)
  await tabs.visitAfter(0)
  for (const [name, store] of Object.entries(QUEUES)) {
    const page = await tabs.page()
    await tabs.until(store(page.another(name), page, tabs))
  }
  await tabs.pass(500)
  saveTree(tabs, release, 'queues')
}

async function recordPasts(release: string): Promise<void> {
  for (const [name, { keep, visits }] of Object.entries(PASTS)) {
    const tabs = new AgeingTabs(SEED)
    const application = new Application(tabs, await tabs.page())
    await application.start(keep)
    for (const visit of visits) await application.visit(visit)
    await application.noteDamage()
    saveTree(tabs, release, `ageing-${name}`, application.notes)
  }
}

const [release] = parseArgs({ allowPositionals: true }).positionals
if (release === undefined) throw new Error('usage: node scripts/record/trees.ts <release>')
mkdirSync(join(RECORDINGS, release), { recursive: true })
await recordQueues(release)
await recordPasts(release)
