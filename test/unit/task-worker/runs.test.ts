import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { TaskContext } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { codeOf } from '../recipes/lossy.ts'
import { type Jobs, QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

describe('a run', () => {
  test('continues when the worker receives a lease list that was read before the run began', async () => {
    await tabs.dispatch()
    const tab = await tabs.open()
    let late: Promise<void> = Promise.resolve()
    const client = new Proxy(tab.client, {
      get(target, name) {
        if (name === 'getChildren')
          return async (...args: Parameters<typeof target.getChildren>) => {
            const answer = await target.getChildren(...args)
            await late
            return answer
          }
        const value: unknown = Reflect.get(target, name, target)
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
    const queue = new TaskQueue<Jobs>({ ...tab, client }, 'q')
    const task = await tabs.until(queue.add('double', 21))
    let arrives = (): void => {}
    late = new Promise((resolve) => {
      arrives = resolve
    })
    let end = (): void => {}
    let runs = 0
    const began = new Promise<void>((begins) => {
      const double = async (n: number): Promise<number> => {
        runs++
        begins()
        await new Promise<void>((resolve) => {
          end = resolve
        })
        return n * 2
      }
      queue.worker({ double }).catch(() => {})
    })
    await tabs.until(began)
    arrives()
    await tabs.pass(500)
    end()
    expect(await tabs.until(task.result())).toBe(42)
    expect(runs).toBe(1)
  })

  test('that continues after cancellation cannot complete another task with the same id', async () => {
    await tabs.dispatch({ keep: 0 })
    const { queue } = await tabs.openQueue()
    const ends: (() => void)[] = []
    await tabs.until(queue.worker({ slow: (text) => new Promise((resolve) => ends.push(() => resolve(text))) }))
    const first = await tabs.until(queue.add('slow', 'first', { id: 'x' }))
    await tabs.pass(200)
    expect(await tabs.until(first.cancel())).toBe('cancelled')
    await tabs.pass(15_000)
    // The cancelled task is kept as long as it runs, so this is still the same task.
    const same = await tabs.until(queue.add('slow', 'first', { id: 'x' }))
    await tabs.pass(200)
    ends[0]?.()
    expect(await tabs.errorOf(same.result())).toMatchObject({ code: 'TaskCancelled' })
    await tabs.pass(15_000)
    const next = await tabs.until(queue.add('slow', 'second', { id: 'x' }))
    await tabs.pass(200)
    ends[1]?.()
    expect(await tabs.until(next.result())).toBe('second')
  })

  test('whose task expires while it is being completed shows the dispatcher that its worker is alive', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    let isLate = false
    const slow = async (text: string, { progress }: TaskContext): Promise<string> => {
      progress('begun')
      await new Promise<void>((resolve) => tab.clock.after(900, resolve))
      isLate = text === 'late'
      return text
    }
    await tabs.until(queue.worker({ slow }))
    // The progress has changed the record, so the completion must read it again. By then the task
    // has expired.
    const getData = tab.client.getData.bind(tab.client)
    tab.client.getData = async (...args) => {
      if (isLate) await new Promise<void>((resolve) => tab.clock.after(1000, resolve))
      return getData(...args)
    }
    const late = await tabs.until(queue.add('slow', 'late', { expires: 1000 }))
    await tabs.pass(3000)
    isLate = false
    expect(await tabs.errorOf(late.result())).toMatchObject({ failure: { name: 'Expired' } })
    const next = await tabs.until(queue.add('slow', 'next'))
    expect(await tabs.until(next.result())).toBe('next')
  })

  test('that began and timed out while its worker had no connection does not keep the worker from further tasks', async () => {
    // Such a server does not report afterwards what a client has missed.
    tabs.plain = true
    await tabs.dispatch()
    const [away, other] = [await tabs.openQueue(60_000), await tabs.openQueue()]
    await tabs.until(away.queue.worker({ slow: (text) => text }))
    away.tab.freeze()
    away.tab.cut()
    const missed = await tabs.until(other.queue.add('slow', 'missed', { timeout: 1000 }))
    expect(await tabs.codeOf(missed.result())).toBe('TaskFailed')
    away.tab.thaw()
    await tabs.pass(3000)
    const next = await tabs.until(other.queue.add('slow', 'next'))
    expect(await tabs.until(next.result())).toBe('next')
  })

  test('may take longer than a browser’s timers can count', async () => {
    await tabs.dispatch()
    const { tab } = await tabs.openQueue()
    // A browser's timer for a longer time fires at once.
    const after = (ms: number, then: () => void) => tab.clock.after(ms > 2 ** 31 - 1 ? 1 : ms, then)
    const queue = new TaskQueue<Jobs>({ ...tab, clock: { now: tab.clock.now, after } }, 'q')
    const slow = (text: string) => new Promise<string>((resolve) => tab.clock.after(500, () => resolve(text)))
    await tabs.until(queue.worker({ slow }))
    const month = 30 * 24 * 3600 * 1000
    const task = await tabs.until(queue.add('slow', 'x', { timeout: month }))
    expect(await tabs.until(task.result({ timeout: month }))).toBe('x')
  })

  test('has its own operations committed together with its completion; if they are refused, the attempt fails', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    await tabs.until(
      queue.worker({
        double: (n, context) => {
          context.alsoCommit([{ op: 'create', path: '/effect', data: context.id }])
          return n
        },
      }),
    )
    const first = await tabs.until(queue.add('double', 1))
    expect(await tabs.until(first.result())).toBe(1)
    expect(await tabs.until(tab.client.exists('/effect'))).not.toBeNull()
    const second = await tabs.until(queue.add('double', 1))
    expect(await tabs.errorOf(second.result())).toMatchObject({
      failure: { name: 'KeeperError' },
    })
  })

  test('may pass its own guard to alsoCommit: that does not make the completion fail', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const double = (n: number, context: TaskContext): number => {
      context.alsoCommit([context.guard(), { op: 'create', path: '/effect' }])
      return n * 2
    }
    await tabs.until(queue.worker({ double }))
    expect(await tabs.until((await tabs.until(queue.add('double', 21))).result())).toBe(42)
    expect(await tabs.until(tab.client.exists('/effect'))).not.toBeNull()
  })

  test('of a frozen page is revoked: another worker completes the task, and the late completion is refused', async () => {
    await tabs.dispatch()
    const [frozen, other] = [await tabs.openQueue(4000), await tabs.openQueue()]
    const release: (() => void)[] = []
    const contexts: TaskContext[] = []
    const slow = (text: string, context: TaskContext): Promise<string> => {
      contexts.push(context)
      return new Promise((resolve) => release.push(() => resolve(text + context.attempt)))
    }
    await tabs.until(frozen.queue.worker({ slow }))
    const task = await tabs.until(other.queue.add('slow', 'x'))
    await tabs.pass(100)
    expect(contexts).toHaveLength(1)
    await tabs.until(other.queue.worker({ slow }))
    frozen.tab.freeze()
    await tabs.pass(8000)
    expect(contexts.map(({ attempt }) => attempt)).toEqual([0, 1])
    release[0]?.()
    frozen.tab.thaw()
    await tabs.pass(1000)
    expect(await tabs.until(task.state())).toBe('running')
    // The guard of the old run refuses all that it still tries, also in another session.
    const stale = (contexts[0] as TaskContext).guard()
    expect(await tabs.codeOf(other.tab.client.multi([stale, { op: 'create', path: '/late' }]))).toBe('NoNode')
    release[1]?.()
    expect(await tabs.until(task.result())).toBe('x1')
    expect((contexts[1] as TaskContext).token.zxid).toBeGreaterThan((contexts[0] as TaskContext).token.zxid)
  })

  test('of an expired session ends: its signal aborts, and its worker reports it', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const contexts: TaskContext[] = []
    const worker = await tabs.until(
      queue.worker({
        slow: (_, context) => {
          contexts.push(context)
          return new Promise(() => {})
        },
      }),
    )
    await tabs.until(queue.add('slow', 'x', { maxCrashes: 0 }))
    await tabs.pass(100)
    tabs.server.expire(tab.client.sessionId)
    await tabs.pass(1000)
    expect(contexts[0]?.signal.reason).toMatchObject({ code: 'LeaseLost' })
    expect(await tabs.codeOf(worker.ended)).toBe('SessionExpired')
  })

  test('that repeatedly crashes its page eventually fails', async () => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    const task = await tabs.until(queue.add('slow', 'poison', { maxCrashes: 1 }))
    for (let i = 0; i < 2; i++) {
      const { tab, queue: victim } = await tabs.openQueue()
      await tabs.until(victim.worker({ slow: () => new Promise(() => {}) }))
      await tabs.pass(200)
      tabs.server.expire(tab.client.sessionId)
      await tabs.pass(500)
    }
    expect(await tabs.errorOf(task.result())).toMatchObject({
      failure: { name: 'WorkerCrashed' },
    })
    const { tab } = await tabs.openQueue()
    await tabs.pass(200)
    expect((await tabs.until(tab.client.getChildren('/tk/q/q/a'))).children).toEqual([])
  })
})

describe('a worker that closes', () => {
  test('closes, too, if it is opened while its queue closes', async () => {
    await tabs.dispatch()
    const [{ tab, queue }, other] = [await tabs.openQueue(), await tabs.openQueue()]
    const opening = codeOf(queue.worker({ slow: (text) => text }))
    await tabs.until(queue.close())
    expect(await tabs.until(opening)).toBe('Closed')
    await tabs.pass(200)
    const task = await tabs.until(other.queue.add('slow', 'x'))
    await tabs.pass(500)
    expect(await tabs.until(task.state())).toBe('waiting')
    expect((await tabs.until(tab.client.getChildren('/tk/q/q/w'))).children).toEqual([])
  })

  test('lets its tasks end, takes no more, and deletes its nodes', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const release: (() => void)[] = []
    const worker = await tabs.until(
      queue.worker({ slow: (text) => new Promise((resolve) => release.push(() => resolve(text))) }),
    )
    const [one, two] = await tabs.until(
      queue.addAll([
        { name: 'slow', input: 'one' },
        { name: 'slow', input: 'two' },
      ]),
    )
    await tabs.pass(100)
    const closed = worker.close()
    await tabs.pass(500)
    expect(worker.running).toBe(1)
    release[0]?.()
    await tabs.until(closed)
    expect(await tabs.until(one?.result() as Promise<string>)).toBe('one')
    expect(await tabs.until(two?.state() as Promise<string>)).toBe('waiting')
    expect((await tabs.until(tab.client.getChildren('/tk/q/q/w'))).children).toEqual([])
    expect((await tabs.until(tab.client.getChildren('/tk/q/q/a'))).children).toEqual([])
    await tabs.until(worker.ended)
  })

  test('gives back tasks that do not end in time, which counts neither as failure nor as crash', async () => {
    await tabs.dispatch()
    const { queue } = await tabs.openQueue()
    const stop = new AbortController()
    const reasons: unknown[] = []
    await tabs.until(
      queue.worker(
        {
          slow: (_, { signal }) =>
            new Promise(() => {
              signal.addEventListener('abort', () => reasons.push((signal.reason as { code: string }).code))
            }),
        },
        { signal: stop.signal },
      ),
    )
    const task = await tabs.until(queue.add('slow', 'x', { maxCrashes: 0 }))
    await tabs.pass(100)
    stop.abort()
    await tabs.pass(100)
    expect(reasons).toEqual(['Closing'])
    expect(await tabs.until(task.state())).toBe('waiting')
    await tabs.until(queue.worker({ slow: (text, { attempt }) => `${text}${attempt}` }))
    expect(await tabs.until(task.result())).toBe('x1')
  })
})
