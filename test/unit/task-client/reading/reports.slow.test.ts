import { getEventListeners } from 'node:events'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { PageLifecycle, PageState } from '../../../../src/task-model/queue-context.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import type { TaskContext, TaskReport } from '../../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { type Jobs, QueueTabs } from '../../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

test('a handler and the report identify the worker that runs the task', async () => {
  await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  const slow = async (_: string, { worker }: TaskContext): Promise<string> => {
    await new Promise<void>((resolve) => tab.clock.after(1000, resolve))
    return worker
  }
  const task = await tabs.until(queue.add('slow', 'x'))
  const worker = async () => (await tabs.until(task.report())).worker
  expect(await worker()).toBeNull()
  const { id } = await tabs.until(queue.worker({ slow }))
  await tabs.pass(200)
  expect(await worker()).toBe(id)
  expect(await tabs.until(task.result())).toBe(id)
  expect(await worker()).toBe(id)
})

describe('what a handler reports', () => {
  test('shows in the task’s report, and the next attempt gets the checkpoint even if the page has crashed', async () => {
    await tabs.dispatch()
    const [first, second] = [await tabs.openQueue(4000), await tabs.openQueue()]
    const begun: unknown[] = []
    const slow = async (_: string, context: TaskContext): Promise<string> => {
      begun.push(context.checkpoint)
      context.log(`attempt ${context.attempt}`)
      context.progress({ done: 3 })
      if (context.checkpoint !== undefined) return `from ${JSON.stringify(context.checkpoint)}`
      await context.saveCheckpoint({ step: 3 })
      return new Promise(() => {})
    }
    await tabs.until(first.queue.worker({ slow }))
    const task = await tabs.until(second.queue.add('slow', 'x'))
    await tabs.pass(500)
    expect(await tabs.until(task.report())).toMatchObject({
      state: 'running',
      progress: { done: 3 },
      log: ['attempt 0'],
    })
    await tabs.until(second.queue.worker({ slow }))
    first.tab.freeze()
    expect(await tabs.until(task.result())).toBe('from {"step":3}')
    expect(begun).toEqual([undefined, { step: 3 }])
    expect((await tabs.until(task.report())).log).toEqual(['attempt 0', 'attempt 1'])
  })

  test('survives a failed attempt, is written at most once a second, and is refused once the lease is lost', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const contexts: TaskContext[] = []
    await tabs.until(
      queue.worker({
        slow: async (_, context) => {
          contexts.push(context)
          if (context.attempt === 0) {
            await context.saveCheckpoint([1, 2])
            throw new Error('again')
          }
          for (let i = 0; i < 40; i++) {
            context.progress(i)
            await new Promise<void>((resolve) => tab.clock.after(100, resolve))
          }
          return JSON.stringify(context.checkpoint)
        },
      }),
    )
    const task = await tabs.until(queue.add('slow', '', { retry: { max: 1, backoff: { delay: 0 } } }))
    expect(await tabs.until(task.result())).toBe('[1,2]')
    expect((await tabs.until(task.report())).progress).toBe(39)
    // The checkpoint, the failure, and within four seconds the progress and the end.
    const record = await tabs.until(tab.client.exists(new QueuePaths('q').record(task.id)))
    expect(record?.version).toBeLessThanOrEqual(8)
    const stat = await tabs.until(tab.client.exists((contexts[1] as TaskContext).token.path))
    expect(stat).toBeNull()
    await expect(tabs.until(contexts[1]!.saveCheckpoint(1))).rejects.toMatchObject({ name: 'RunEndedError' })
    expect(() => contexts[1]!.progress('x'.repeat(5000))).not.toThrow()
    expect(() => contexts[1]!.progress(() => 1)).toThrow(/progress is a function/)
  })

  test('is emitted as task and queue events', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const stop = new AbortController()
    const seen: string[] = []
    const watching = (async () => {
      for await (const event of queue.events({ signal: stop.signal })) {
        seen.push(event.kind === 'resync' ? event.kind : `${event.kind} ${event.id}`)
      }
    })()
    watching.catch(() => {})
    const dispatched: string[] = []
    const target = queue.listen({ signal: stop.signal })
    target.addEventListener('waiting', ({ detail }) => dispatched.push(`waiting ${detail.id}`))
    target.addEventListener('done', ({ detail }) => dispatched.push(`done ${detail.id} in attempt ${detail.attempt}`))
    const other = await tabs.openQueue()
    const ends = new Promise((resolve) => other.queue.listen().addEventListener('end', resolve))
    await tabs.until(queue.configure({}))
    await tabs.pass(100)
    const task = await tabs.until(queue.add('slow', 'x', { id: 't', retry: { max: 1, backoff: { delay: 500 } } }))
    const reports: TaskReport[] = []
    const following = (async () => {
      for await (const report of task.events()) reports.push(report)
    })()
    await tabs.pass(200)
    await tabs.until(
      queue.worker({
        slow: async (_, context) => {
          context.progress(context.attempt + 0.5)
          await new Promise<void>((resolve) => tab.clock.after(200, resolve))
          if (context.attempt === 0) throw new Error('once')
          return 'y'
        },
      }),
    )
    await tabs.until(following)
    expect(reports.map(({ state }) => state)).toEqual(['waiting', 'running', 'delayed', 'running', 'done'])
    expect(reports.map(({ progress }) => progress)).toEqual([undefined, 0.5, 0.5, 1.5, 1.5])
    await tabs.pass(200)
    expect(seen).toEqual(['waiting t', 'progress t', 'waiting t', 'progress t', 'done t'])
    expect(dispatched).toEqual(['waiting t', 'waiting t', 'done t in attempt 1'])
    stop.abort()
    expect(await tabs.codeOf(watching)).toBe('resolved')
    await tabs.until(other.tab.client.close())
    await tabs.until(ends)
    await tabs.until(queue.add('slow', 'z'))
    await tabs.pass(200)
    expect(dispatched).toHaveLength(3)
  })
})

test('the event for a failed task that is retried has the waiting state', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.openQueue()
  const seen: string[] = []
  const stop = new AbortController()
  const watching = (async () => {
    for await (const event of queue.events({ signal: stop.signal })) seen.push(event.kind)
  })()
  watching.catch(() => {})
  await tabs.until(queue.worker({ double: () => Promise.reject(new Error('x')) }))
  const task = await tabs.until(queue.add('double', 1))
  await tabs.codeOf(task.result())
  await tabs.until(queue.pause())
  await tabs.until(task.retry())
  await tabs.pass(300)
  stop.abort()
  expect(seen.filter((kind) => kind !== 'resync')).toEqual(['waiting', 'failed', 'waiting'])
})

describe('a signal', () => {
  test('ends events without a connection, too', async () => {
    const [{ tab, queue }, other] = [await tabs.openQueue(), new TaskQueue<Jobs>(await tabs.open(10_000, true), 'q')]
    const task = await tabs.until(queue.add('slow', 'x'))
    const stop = new AbortController()
    const { signal } = stop
    const all = queue.events({ signal })
    const own = task.events({ signal })
    await tabs.until(own.next())
    const waiting = [all.next(), own.next()]
    await tabs.pass(50)
    tabs.fate = () => 'cut before'
    await tabs.until(other.handle('slow', task.id).cancel())
    await tabs.pass(100)
    expect(tab.client.state).toBe('suspended')
    stop.abort()
    const asked = tabs.server.now
    expect(await Promise.all(waiting.map((next) => tabs.codeOf(next)))).toEqual(['resolved', 'Aborted'])
    expect(tabs.server.now - asked).toBeLessThan(200)
  })

  const each = [0, 1, 2, 3, 4, 5]
  test.each<[string, readonly number[], (queue: TaskQueue<Jobs>, signal: AbortSignal) => Promise<unknown>]>([
    ['the adding of a task', [0], (queue, signal) => queue.add('slow', 'y', { signal })],
    // The second time the queue knows its limits, and reads the key first.
    [
      'the adding of a task with a key',
      [0, 0],
      (queue, signal) => queue.add('slow', 'y', { signal, dedup: { key: 'k' } }),
    ],
    ['events that have not begun', each, (queue, signal) => queue.events({ signal }).next()],
    ['the first event of a task', each, (queue, signal) => queue.handle('slow', 'x').events({ signal }).next()],
    ['a list of tasks', each, (queue, signal) => queue.tasks({ signal }).next()],
  ])('ends %s, although the connection breaks after %j requests', async (_, requests, call) => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    await tabs.until(queue.add('slow', 'x', { id: 'x', delay: 60_000 }))
    // A queue that was just made reads its limits first.
    const fresh = new TaskQueue<Jobs>(tab, 'q')
    for (const passing of requests) {
      let left = passing
      tabs.fate = () => (left-- > 0 ? 'passes' : 'cut before')
      const stop = new AbortController()
      const called = tabs.codeOf(call(fresh, stop.signal))
      await tabs.pass(50)
      stop.abort()
      const asked = tabs.server.now
      expect(['resolved', 'Aborted'], `${passing} requests pass`).toContain(await called)
      expect(tabs.server.now - asked, `${passing} requests pass`).toBeLessThan(200)
      tabs.fate = () => 'passes'
      while (tab.client.state !== 'connected') await tabs.pass(50)
    }
  })

  test('that is already aborted prevents a worker from opening', async () => {
    const { queue } = await tabs.openQueue()
    const opening = queue.worker({ slow: (text) => text }, { signal: AbortSignal.abort() })
    expect(await tabs.codeOf(opening)).toBe('Aborted')
  })

  test('ends the opening of a worker without a connection, and leaves no worker', async () => {
    const { tab, queue } = await tabs.openQueue()
    await tabs.until(queue.add('slow', 'x'))
    tabs.fate = () => 'cut before'
    tab.cut()
    await tabs.pass(50)
    const stop = new AbortController()
    const opening = tabs.codeOf(queue.worker({ slow: (text) => text }, { signal: stop.signal }))
    const asked = tabs.server.now
    stop.abort()
    expect(await opening).toBe('Aborted')
    expect(tabs.server.now - asked).toBeLessThan(200)
    tabs.fate = () => 'passes'
    await tabs.pass(3000)
    expect((await tabs.until(tab.client.getChildren('/tk/q/q/w'))).children).toEqual([])
  })

  test('has no listeners left after its worker has ended', async () => {
    const { queue } = await tabs.openQueue()
    const { signal } = new AbortController()
    const worker = await tabs.until(queue.worker({ slow: (text) => text }, { signal }))
    await tabs.until(worker.close())
    expect(getEventListeners(signal, 'abort')).toEqual([])
  })
})

describe('a timeout', () => {
  test('of a run in a frozen page is enforced, and the page gets no other task until it resumes', async () => {
    tabs.isInLeadersProcess = true
    await tabs.dispatch()
    const [frozen, other] = [await tabs.openQueue(60_000), await tabs.openQueue()]
    let runs = 0
    const slow = (text: string): Promise<string> | string => (++runs === 1 ? new Promise(() => {}) : text)
    await tabs.until(frozen.queue.worker({ slow }, { slots: 4 }))
    const task = await tabs.until(
      other.queue.add('slow', 'x', { timeout: 3000, retry: { max: 3, backoff: { delay: 0 } } }),
    )
    await tabs.pass(200)
    frozen.tab.freeze()
    await tabs.pass(7000)
    expect(await tabs.until(task.report())).toMatchObject({
      state: 'waiting',
      fails: 1,
      failure: { name: 'Timeout' },
      reason: 'waits for a free slot',
    })
    frozen.tab.thaw()
    expect(await tabs.until(task.result())).toBe('x')
    expect(runs).toBe(2)
  })
})

class SimulationRun implements PageLifecycle {
  #state: PageState = 'visible'
  readonly #listeners: (() => void)[] = []

  get state(): PageState {
    return this.#state
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  become(state: PageState): void {
    this.#state = state
    for (const listener of this.#listeners) listener()
  }
}

describe('the page of a worker', () => {
  const open = async (whenHidden: 'keep' | 'pause' | 'return') => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const page = new SimulationRun()
    const there = new TaskQueue<Jobs>({ ...tab, page }, 'q')
    const reasons: string[] = []
    const messages: string[] = []
    const worker = await tabs.until(
      there.worker(
        {
          slow: (_, { signal }) =>
            new Promise((_, reject) =>
              signal.addEventListener('abort', () => {
                reasons.push(signal.reason.code)
                messages.push(signal.reason.message)
                reject(signal.reason)
              }),
            ),
        },
        { slots: 2, whenHidden },
      ),
    )
    const task = await tabs.until(queue.add('slow', 'x', { maxCrashes: 0 }))
    await tabs.pass(200)
    return { page, worker, task, reasons, messages, queue }
  }

  test('returns its tasks when it is frozen, and gets tasks again when it resumes', async () => {
    const { page, worker, task, reasons, messages } = await open('keep')
    page.become('frozen')
    await tabs.pass(300)
    expect(messages).toEqual([expect.stringContaining('hidden or frozen')])
    expect([reasons, worker.slots, await tabs.until(task.state())]).toEqual([['Closing'], 0, 'waiting'])
    expect((await tabs.until(task.report())).reason).toMatch(
      /no suitable worker takes tasks now: they are in a hidden or frozen page$/,
    )
    page.become('hidden')
    await tabs.pass(300)
    expect([worker.slots, await tabs.until(task.state())]).toEqual([2, 'running'])
  })

  test('returns its tasks when it is frozen while its worker closes', async () => {
    const { page, worker, task, reasons } = await open('keep')
    const closed = worker.close()
    await tabs.pass(200)
    expect(reasons).toEqual([])
    page.become('frozen')
    await tabs.until(closed, 500)
    expect([reasons, await tabs.until(task.state())]).toEqual([['Closing'], 'waiting'])
  })

  test('stops taking tasks or returns them when it is hidden, according to whenHidden', async () => {
    const paused = await open('pause')
    paused.page.become('hidden')
    const more = await tabs.until(paused.queue.add('slow', 'y'))
    await tabs.pass(300)
    expect([await tabs.until(paused.task.state()), await tabs.until(more.state())]).toEqual(['running', 'waiting'])
    paused.page.become('visible')
    await tabs.pass(300)
    expect(await tabs.until(more.state())).toBe('running')
    await tabs.until(paused.worker.close({ timeout: 0 }))
    const returned = await open('return')
    await tabs.pass(500)
    returned.page.become('hidden')
    await tabs.pass(300)
    expect(returned.reasons.length).toBeGreaterThan(0)
    expect(returned.worker.running).toBe(0)
  })
})
