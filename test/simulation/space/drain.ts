// A queue fills one browser's quota, or the application fills what a queue has left. After a
// reload, a worker must complete every task, and the space must then return. Its server may
// be down at first, some tasks may keep failing, and the quota may vanish for moments.
import { hasCode } from '../../../src/base/errors.ts'
import type { Client } from '../../../src/client/client.ts'
import { sleep } from '../../../src/recipes/deadline.ts'
import { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { LeadersDispatcher } from '../../../src/task-dispatcher/leaders-dispatcher.ts'
import { watchQueues } from '../../../src/task-dispatcher/watch-queues.ts'
import type { QueueConfig } from '../../../src/task-model/records/queue-config.ts'
import type { AnyTasks, TaskContext } from '../../../src/task-model/task-types.ts'
import type { TaskQueueContext } from '../../../src/tasks/extras.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { LOADED_EXTRAS } from '../../../src/testing/loaded-extras.ts'
import { MemoryFiles } from '../../../src/testing/memory-files.ts'
import { during } from '../../unit/replica/virtual-time.ts'
import { Random } from '../random.ts'
import { FullBrowser, type SpaceReport } from './browser.ts'

export interface DrainScene {
  readonly tabs: 1 | 3
  readonly quota: number
  /** The length of each task's input. */
  readonly inputBytes: number
  /** If set, the queue has 40 tasks, and the application then leaves only so many bytes free. */
  readonly leftByApplication?: number | undefined
  readonly slots: number
  /** Milliseconds for which completed tasks are kept. */
  readonly keep: number
  /** The number of ordered groups, or 0. */
  readonly groups: number
  /** For how many milliseconds every attempt fails, once a tenth of the tasks is done. */
  readonly outage?: number
  /** So many tasks fail until all tasks that they do not hold up are done. */
  readonly stubborn?: number
  /** True if the dispatcher runs in the leader's process, where it prefetches. */
  readonly prefetches?: boolean
  /** True if the application takes most of the reserve twice, for 20 s each. */
  readonly isQuotaFickle?: boolean
  readonly limits?: Pick<QueueConfig, 'rate' | 'concurrency'>
  readonly maxCrashes?: number
  /** How often all tabs reload while the worker runs, once every 20 s. */
  readonly reloads?: number
  /** If set, the queue has one job of so many items instead. They are slow, so its batches split. */
  readonly items?: number
}

export function drainScene(seed: number): DrainScene {
  const random = new Random(seed, 'drain')
  const inputBytes = random.pick([10, 500, 2000, 8000])
  const scene: DrainScene = {
    tabs: seed % 2 === 0 ? 3 : 1,
    // All tabs together store up to about 4,000 tasks.
    quota: 5e6 + random.int(500, 4000) * (inputBytes + 1500),
    inputBytes,
    leftByApplication: seed % 3 === 0 ? random.int(2200, 4000) * 1000 : undefined,
    slots: random.pick([1, 8, 50]),
    keep: random.pick([0, 3_600_000]),
    groups: random.pick([0, 20]),
    outage: random.pick([0, 20_000, 200_000]),
    stubborn: random.pick([0, 3]),
    prefetches: random.pick([false, true]),
    isQuotaFickle: random.pick([false, true]),
  }
  // Under a limit, only the tasks of ordered groups are held.
  const limits = random.pick([{}, { concurrency: 4 }, { rate: { limit: 100, per: 1000 } }])
  return scene.groups > 0 ? { ...scene, limits } : scene
}

export class DrainRun {
  readonly #scene: DrainScene
  readonly #random: Random
  readonly #browser: FullBrowser
  readonly #files = new MemoryFiles()

  constructor(seed: number, scene: DrainScene = drainScene(seed)) {
    this.#scene = scene
    this.#random = new Random(seed, 'drain ids')
    this.#browser = new FullBrowser(scene.tabs, scene.quota)
  }

  live(): Promise<SpaceReport> {
    return this.#browser.report(this.#play())
  }

  async #play(): Promise<void> {
    const browser = this.#browser
    const { time, quota } = browser
    const {
      leftByApplication,
      slots,
      groups,
      outage = 0,
      stubborn = 0,
      isQuotaFickle,
      limits,
      reloads = 0,
    } = this.#scene
    await browser.connect()
    const added = await this.#fill(leftByApplication === undefined ? Number.POSITIVE_INFINITY : 40)
    if (leftByApplication !== undefined) quota.bytes -= quota.free - leftByApplication

    const problems: unknown[] = []
    const sent = new Set<string>()
    let runs = 0
    let running = 0
    let downUntil: number | undefined
    const failing = new Set<string>()
    const heldUp = stubborn * (groups > 0 ? Math.ceil(added / groups) : 1)
    const send = async (_: unknown, { id, token }: TaskContext): Promise<void> => {
      if (++running > Math.min(slots, limits?.concurrency ?? slots)) problems.push(`${running} handlers run`)
      if (token.version > 0) browser.count('space-prefetched')
      await sleep(time, this.#scene.items ? 200 : 1)
      running--
      if (failing.size < stubborn) failing.add(id)
      if (sent.size >= added / 10) downUntil ??= time.now() + outage
      if (time.now() < (downUntil ?? 0) || (failing.has(id) && sent.size < added - heldUp)) {
        browser.count('space-attempt-failed')
        // A browser's stack is short enough for the reserve to admit it.
        throw Object.assign(new Error('HTTP 503'), { stack: '' })
      }
      sent.add(id)
      runs++
    }
    const reload = async () => {
      await browser.reload()
      const [first, last] = [0, -1].map((at) => this.#context(browser.clients.at(at) as Client))
      const stopDispatcher = await this.#dispatch(first as TaskQueueContext, problems)
      if (this.#scene.prefetches) this.#delayReplies((last as TaskQueueContext).client)
      const queue = await this.#openQueue(last as TaskQueueContext)
      return { stopDispatcher, queue, worker: await during(time, queue.worker({ send }, { slots })) }
    }
    for (let left = reloads; left > 0; left--) {
      const { worker, queue, stopDispatcher } = await reload()
      await time.advance(20_000)
      if ((await during(time, queue.stats())).running > slots) browser.count('space-held')
      await during(time, worker.close().then(stopDispatcher))
    }
    const { worker, queue, stopDispatcher } = await reload()
    for (let left = isQuotaFickle ? 2 : 0; left > 0; left--) {
      const taken = quota.free - 1.2e6
      quota.bytes -= taken
      await time.advance(10_000)
      // Each of these calls makes the worker write its offer.
      worker.pause()
      await time.advance(5000)
      worker.resume()
      await time.advance(5000)
      quota.bytes += taken
      await time.advance(10_000)
    }
    for (let before = -1; sent.size < added;) {
      if (sent.size === before) throw new Error(`only ${sent.size} of ${added} tasks have run`)
      before = sent.size
      // Under a rate, held tasks resume late.
      await time.until(() => sent.size > before, 90_000 + outage * (limits?.rate ? 2 : 1)).catch(() => undefined)
    }
    await during(time, queue.drained())
    // Without any room, the dispatcher's writes are refused, and so are results.
    const unexpected = problems.filter((problem) => !(isQuotaFickle && hasCode(problem, 'QuotaExceeded')))
    if ((runs > added && !isQuotaFickle) || unexpected.length > 0)
      throw new Error(`${added} tasks took ${runs} runs: ${unexpected}`)
    browser.count('space-drained')

    await during(time, worker.close())
    const deleted = { isDone: false }
    const deleting = queue.delete().finally(() => Object.assign(deleted, { isDone: true }))
    await Promise.all([deleting, time.until(() => deleted.isDone, 60_000)])
    await during(time, stopDispatcher())
    await time.advance(15_000)
    if (leftByApplication === undefined) await during(time, queue.add('send', 'x'.repeat(8000)))
  }

  /** Nothing is prefetched for a worker whose writes take no time. */
  #delayReplies(client: TaskQueueContext['client']): void {
    const multi = client.multi.bind(client)
    client.multi = (ops, options) => multi(ops, options).finally(() => sleep(this.#browser.time, 5))
  }

  /** Starts a dispatcher, and returns the function that stops it. */
  async #dispatch(context: TaskQueueContext, problems: unknown[]): Promise<() => Promise<void>> {
    const { time, tabs } = this.#browser
    if (this.#scene.prefetches) {
      const dispatcher = new LeadersDispatcher(context)
      for (const { replica, id } of tabs) if ((await replica.inspect()).leader === id) dispatcher.start(replica)
      return async () => dispatcher.stop()
    }
    const dispatcher = new Dispatcher(watchQueues(context), { onProblem: (problem) => problems.push(problem) })
    await during(time, dispatcher.start())
    return () => dispatcher.stop()
  }

  #context(client: Client): TaskQueueContext {
    const { time } = this.#browser
    return {
      client,
      clock: time,
      wallTime: time.platform().wall,
      random: (into) => into.set(into.map(() => this.#random.int(0, 255))),
      extras: LOADED_EXTRAS,
      // A job has batches only where files can be stored.
      ...(this.#scene.items ? { files: this.#files } : {}),
    }
  }

  /** Configures the queue, as an application does on every load. */
  async #openQueue(context: TaskQueueContext): Promise<TaskQueue<AnyTasks>> {
    const { keep, groups, limits } = this.#scene
    const queue = new TaskQueue<AnyTasks>(context, 'outbox')
    const order = groups > 0 ? { eachGroup: { ordered: true } } : {}
    await during(this.#browser.time, queue.configure({ keep, ...limits, ...order }))
    return queue
  }

  /** Adds up to `most` tasks, until they are refused twice, and returns their number. */
  async #fill(most: number): Promise<number> {
    const { time, clients } = this.#browser
    const { inputBytes, groups, items, maxCrashes = 3 } = this.#scene
    const queue = await this.#openQueue(this.#context(clients[0] as Client))
    const options = { retry: Number.POSITIVE_INFINITY, maxCrashes }
    if (items !== undefined) {
      const job = await during(time, queue.map('send', Array(items).fill('x'.repeat(inputBytes)), options))
      await during(time, job.added)
      return items
    }
    let added = 0
    // Each list must fit one transaction, so that it is refused as a whole.
    for (const length of inputBytes > 8000 ? [10] : [40, 4]) {
      while (added < most) {
        const tasks = Array.from({ length }, (_, at) => ({
          name: 'send',
          input: 'x'.repeat(inputBytes),
          options: { ...options, ...(groups > 0 ? { group: `${(added + at) % groups}` } : {}) },
        }))
        try {
          await during(time, queue.addAll(tasks))
        } catch (error) {
          if (!hasCode(error, 'QuotaExceeded')) throw error
          this.#browser.count('space-refused')
          break
        }
        added += length
      }
      await time.advance(5000)
    }
    return added
  }
}
