import { afterEach, beforeEach, expect, test } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import type { AddOptions, TaskContext, TaskHandle } from '../../../src/task-model/task-types.ts'
import type { FromPool, ToPool } from '../../../src/task-worker/runners/pool-message.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { doneMessage, readyMessage } from '../tasks/pool-messages.ts'
import { type Jobs, type QueueTab, QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
let warnings: ReturnType<typeof captureWarnings>
beforeEach(async () => {
  warnings = captureWarnings()
  tabs = new QueueTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

type Run = Extract<ToPool, { readonly kind: 'run' }>

/** A Web Worker as its page sees it. */
class PageWorker extends EventTarget {
  readonly #run: (worker: PageWorker, order: Run) => void

  constructor(run: (worker: PageWorker, order: Run) => void, ready: Partial<FromPool> | null = {}) {
    super()
    this.#run = run
    if (ready !== null) queueMicrotask(() => this.say({ ...readyMessage('slow'), ...ready } as FromPool))
  }

  say(data: FromPool): void {
    this.dispatchEvent(new MessageEvent('message', { data }))
  }

  fail(message?: string): void {
    this.dispatchEvent(Object.assign(new Event('error'), { message }))
  }

  postMessage(order: ToPool): void {
    if (order.kind === 'run') this.#run(this, order)
  }

  terminate(): void {}
}

/** A Web Worker of that version, which would complete every task. */
const ofVersion = (version: number | undefined): PageWorker =>
  new PageWorker((worker, { input }) => worker.say(doneMessage(input)), { version } as Partial<FromPool>)

/** The first Web Worker loads and then ends; `later` starts those that follow. */
async function replaced({ queue }: QueueTab, later: () => PageWorker): Promise<void> {
  let isFirst = true
  const start = (): Worker => {
    if (!isFirst) return later() as unknown as Worker
    isFirst = false
    const first = new PageWorker(() => {})
    queueMicrotask(() => first.fail('left behind'))
    return first as unknown as Worker
  }
  await tabs.until(queue.worker(start, { slots: 8 }))
}

const pool = async ({ queue }: QueueTab, run: (worker: PageWorker, order: Run) => void, ready = {}): Promise<void> => {
  await tabs.until(queue.worker(() => new PageWorker(run, ready) as unknown as Worker, { slots: 8 }))
}

const inPage = async ({ queue }: QueueTab, error: Error): Promise<void> => {
  const slow = (): never => {
    throw error
  }
  await tabs.until(queue.worker({ slow }, { slots: 8 }))
}

/** Each makes a tab offer its work, although it cannot do any. */
const WAYS: Readonly<Record<string, (tab: QueueTab) => Promise<void>>> = {
  'its schema is another one': async ({ tab }) => {
    const validate = () => ({ issues: [{ message: 'expected width' }] })
    const schema = { '~standard': { version: 1 as const, vendor: 'test', validate } }
    const queue = new TaskQueue<Jobs>(tab, 'q', { schemas: { slow: { in: schema } } })
    await tabs.until(queue.worker({ slow: (text) => text }, { slots: 8 }))
  },
  'a part of its code does not load, in Chromium': (tab) =>
    inPage(tab, new TypeError('Failed to fetch dynamically imported module: https://a.example/resize-3f9a.js')),
  'a part of its code does not load, in Firefox': (tab) =>
    inPage(tab, new TypeError('error loading dynamically imported module: https://a.example/resize-3f9a.js')),
  'a part of its code does not load, in Safari': (tab) =>
    inPage(tab, new TypeError('Importing a module script failed.')),
  'its Web Worker’s module is gone': (tab) =>
    replaced(tab, () => {
      const worker = new PageWorker(() => {}, null)
      queueMicrotask(() => worker.fail())
      return worker
    }),
  'its Web Worker’s module does not call serveTasks': (tab) => replaced(tab, () => new PageWorker(() => {}, null)),
  'it may not start Web Workers': (tab) =>
    replaced(tab, () => {
      throw new DOMException('The operation is insecure.', 'SecurityError')
    }),
  'its Web Worker’s module has other handlers by now': (tab) =>
    replaced(tab, () => new PageWorker((worker, { input }) => worker.say(doneMessage(input)), { names: ['other'] })),
  'its Web Worker’s module has a newer version by now': (tab) => replaced(tab, () => ofVersion(VERSION + 1)),
  'its Web Worker’s module has an older version by now': (tab) => replaced(tab, () => ofVersion(VERSION - 1)),
  'its Web Worker closes itself': (tab) => pool(tab, (worker) => worker.say({ kind: 'closes' })),
  'its Web Worker is terminated by the page': (tab) => pool(tab, (worker) => worker.terminate()),
}

const slow = { id: '', options: {} as AddOptions, fails: 0, crashes: 0 }
/** Tasks at each moment of their life at which a worker may get them. */
const MOMENTS = [
  { ...slow, id: 'new' },
  { ...slow, id: 'delayed', options: { delay: 3000 } },
  { ...slow, id: 'after-another', options: { after: ['new'] } },
  { ...slow, id: 'has-failed', options: { retry: { max: 1, backoff: 3000 } }, fails: 1 },
  { ...slow, id: 'lost-its-worker', options: { maxCrashes: 1 }, crashes: 1 },
  { ...slow, id: 'retried-by-hand' },
  { ...slow, id: 'has-a-timeout', options: { timeout: 2000 } },
] as const

/** Brings the tasks to their moments, by a tab that is gone afterwards. */
async function prepare({ queue }: QueueTab): Promise<ReadonlyMap<string, TaskHandle<string>>> {
  const early = await tabs.openQueue()
  const run = (text: string, { saveCheckpoint }: TaskContext): Promise<string> | string => {
    if (text !== 'lost-its-worker') throw new Error('bad luck')
    void saveCheckpoint('half')
    return new Promise(() => {})
  }
  const tasks = new Map<string, TaskHandle<string>>()
  const add = async (one: (typeof MOMENTS)[number]): Promise<void> => {
    tasks.set(one.id, await tabs.until(queue.add('slow', one.id, { id: one.id, ...one.options })))
  }
  const isEarly = ({ id, fails, crashes }: (typeof MOMENTS)[number]) => fails + crashes > 0 || id === 'retried-by-hand'
  for (const one of MOMENTS) if (isEarly(one)) await add(one)
  await tabs.until(early.queue.worker({ slow: run }, { slots: 8 }))
  await tabs.pass(500)
  early.tab.expire()
  await tabs.pass(500)
  expect(await tabs.until((tasks.get('retried-by-hand') as TaskHandle<string>).retry())).toBe(true)
  for (const one of MOMENTS) if (!isEarly(one)) await add(one)
  return tasks
}

test.each(Object.entries(WAYS))(
  'if %s, a tab gives back each task, at whatever moment, and another one does it',
  async (_, makeUnfit) => {
    const submitter = await tabs.openQueue()
    const tasks = await prepare(submitter)
    await makeUnfit(await tabs.openQueue())
    await tabs.pass(45_000, 250)
    const isBlameless = async (): Promise<void> => {
      for (const { id, fails, crashes } of MOMENTS) {
        const report = await tabs.until((tasks.get(id) as TaskHandle<string>).report())
        expect(report, id).toMatchObject({ fails, crashes })
        expect(['failed', 'cancelled'], `${id}: ${report.reason}`).not.toContain(report.state)
      }
    }
    await isBlameless()
    const checkpoints: unknown[] = []
    expect((await tabs.until(submitter.queue.stats())).done).toBe(0)
    const able = (text: string, { checkpoint }: TaskContext): string => {
      if (text === 'lost-its-worker') checkpoints.push(checkpoint)
      return text
    }
    await tabs.until((await tabs.openQueue()).queue.worker({ slow: able }))
    for (const [id, task] of tasks) expect(await tabs.until(task.result(), 15_000)).toBe(id)
    await isBlameless()
    expect(checkpoints).toEqual(['half'])
  },
)

test.each([
  [VERSION + 1, 'UpdateNeeded', 'this page'],
  [VERSION - 1, 'Incompatible', 'the module with the task handlers'],
  [undefined, 'Incompatible', 'the module with the task handlers'],
])('a module of the version %s is refused with %s, which asks to update %s', async (version, code, older) => {
  const { queue } = await tabs.openQueue()
  const message = expect.stringContaining(`Reload or update ${older}:`)
  expect(await tabs.errorOf(queue.worker(() => ofVersion(version) as unknown as Worker))).toMatchObject({
    code,
    message,
  })
})

test('a worker whose module gets a newer version warns, and its task waits', async () => {
  const tab = await tabs.openQueue()
  await replaced(tab, () => ofVersion(VERSION + 1))
  const task = await tabs.until(tab.queue.add('slow', 'x'))
  await tabs.pass(500)
  const message = expect.stringContaining('Reload or update this page:')
  expect(warnings).toHaveBeenCalledWith(message)
  expect(await tabs.until(task.report())).toMatchObject({ state: 'waiting', fails: 0 })
})
