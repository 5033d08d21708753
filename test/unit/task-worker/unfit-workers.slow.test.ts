import TinyQueue from 'tinyqueue'
import { afterEach, expect, test } from 'vitest'
import type { Zxid } from '../../../src/base/zxid.ts'
import { DispatcherState } from '../../../src/task-dispatcher/state.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { decodeRecord, encodeRecord } from '../../../src/task-model/records/task-record.ts'
import type { TaskFacts } from '../../../src/task-model/task-facts.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'
import { newFacts } from '../tasks/task-facts.ts'

afterEach(() => {})

const offer = (edition = 0) => ({ slots: 2, names: ['a'], labels: {}, edition })
const assigned = (state: DispatcherState, now: number): string[] => state.orders(now).assigns.map(({ wid }) => wid)

test.each([
  ['its schema is another one', 'bad', false],
  ['its code does not load now', 'bad~0', true],
])('a worker that gave a task back because %s does not get it again', (why, worker, mayComeBack) => {
  const state = new DispatcherState(10)
  state.worker('bad', offer(), 0)
  const returned = (attempt: number, unfit: TaskFacts['unfit']): TaskFacts =>
    newFacts('t', 1, { attempt, unfit, version: attempt, mzxid: (1 + attempt) as Zxid })
  state.record(newFacts('t', 1))
  expect(assigned(state, 0)).toEqual(['bad'])
  state.leaseGone({ wid: 'bad', id: 't', attempt: 0 })
  state.record(returned(1, [{ worker, why }]))
  const { assigns, stranded } = state.orders(100)
  expect([assigns, stranded.map(({ id }) => id)]).toEqual([[], ['t']])
  // It waits for as long as there is no other one, and this is said once.
  expect(state.orders(1_000_000)).toMatchObject({ assigns: [], stranded: [] })
  // Other tasks still go there.
  state.record(newFacts('other', 2))
  expect(assigned(state, 1_000_000)).toEqual(['bad'])
  state.worker('bad', offer(1), 1)
  expect(assigned(state, 1_100_000)).toEqual(mayComeBack ? ['bad'] : [])
  state.worker('good', offer(), 0)
  expect(assigned(state, 1_200_000)).toEqual(mayComeBack ? [] : ['good'])
})

interface Fleet {
  /** How each worker does: the chance that an attempt fails there, and how long it takes then. */
  readonly workers: readonly { readonly fails: number; readonly after: number }[]
  readonly tasks: number
  readonly retry: number
  readonly seed: number
}

/** Runs tasks that take a second each, added at the rate at which the good workers can do them. */
function runFleet({ workers, tasks, retry, seed }: Fleet) {
  let random = seed
  const draw = (): number => {
    random = (Math.imul(random, 1664525) + 1013904223) | 0
    return (random >>> 0) / 2 ** 32
  }
  const state = new DispatcherState(tasks)
  workers.forEach((_, at) => {
    state.worker(`w${at}`, { slots: 1, names: ['a'], labels: {} }, 0)
  })
  const ends = new TinyQueue<{ readonly at: number; readonly run: () => void }>([], (a, b) => a.at - b.at)
  const known = new Map<string, TaskFacts>()
  const attempts = workers.map(() => 0)
  let [zxid, now, done, failed] = [0, 0, 0, 0]
  const write = (facts: TaskFacts): void => {
    known.set(facts.id, facts)
    state.record(facts)
  }
  const end = (id: string, wid: string, hasFailed: boolean): void => {
    const before = known.get(id) as TaskFacts
    state.leaseGone({ wid, id, attempt: before.attempt })
    const after = { ...before, version: before.version + 1, mzxid: ++zxid as Zxid, mtime: now }
    const fails = before.fails + 1
    if (!hasFailed) write({ ...after, state: 'done' })
    else if (fails > retry) write({ ...after, state: 'failed', fails, attempt: before.attempt + 1 })
    else write({ ...after, fails, failedOnWorker: wid, attempt: before.attempt + 1, due: now + 1000 })
    if (hasFailed && fails <= retry) return
    if (hasFailed) failed++
    else done++
  }
  for (let n = 0; n < tasks; n++) write(newFacts(`t${n}`, ++zxid))
  while (done + failed < tasks) {
    state.tick(now)
    for (let { assigns } = state.orders(now); assigns.length > 0; assigns = state.nextAssigns()) {
      for (const { id, wid } of assigns) {
        const at = Number(wid.slice(1))
        const { fails, after } = workers[at] as Fleet['workers'][number]
        const hasFailed = draw() < fails
        attempts[at] = (attempts[at] ?? 0) + 1
        ends.push({ at: now + (hasFailed ? after : 1000), run: () => end(id, wid, hasFailed) })
      }
    }
    const next = ends.peek()
    // The dispatcher looks at its orders once a second, also if nothing happens.
    if (next === undefined || next.at > now + 1000) now += 1000
    else {
      now = next.at
      ends.pop()?.run()
    }
  }
  return { failed, attempts, took: now }
}

test('tabs that fail every task immediately cause few task failures, in random fleets', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const good = 1 + (seed % 4)
    const bad = 1 + (seed % 3)
    const workers = [
      ...Array.from({ length: good }, () => ({ fails: 0, after: 0 })),
      ...Array.from({ length: bad }, () => ({ fails: 1, after: seed % 2 })),
    ]
    const never = runFleet({ workers, tasks: 200, retry: 0, seed })
    // Without a second attempt, each attempt there is lost. A tab gets some before it rests, and
    // one after each rest.
    expect(never.failed, `seed ${seed}`).toBeLessThanOrEqual(14 * bad)
    expect(runFleet({ workers, tasks: 200, retry: 3, seed }).failed, `seed ${seed}, with retries`).toBe(0)
  }
})

test('all workers stay busy when tasks fail equally on every worker', () => {
  for (const fails of [0.1, 0.3, 0.5, 0.9, 1]) {
    const workers = Array.from({ length: 8 }, () => ({ fails, after: 1000 }))
    const { took } = runFleet({ workers, tasks: 800, retry: 0, seed: 5 })
    // 800 tasks of a second each take 100 s at eight workers.
    expect(took, `${fails} fail`).toBeLessThan(110_000)
  }
})

test.each([true, false])(
  'a task that no tab can do waits, says why, and still expires (in the leader’s process: %s)',
  async (isInLeadersProcess) => {
    const warn = captureWarnings()
    const tabs = new QueueTabs()
    tabs.isInLeadersProcess = isInLeadersProcess
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const ran: string[] = []
    const slow = (text: string): string => {
      ran.push(text)
      return text
    }
    const { id } = await tabs.until(queue.worker({ slow }))
    const why = `its schema refuses the input ${isInLeadersProcess}`
    const add = async (text: string, options: object) => {
      const task = await tabs.until(queue.add('slow', text, { delay: 100, ...options }))
      // As the worker writes it that gives the task back.
      const path = new QueuePaths('q').record(task.id)
      const record = decodeRecord((await tabs.until(tab.client.getData(path))).data)
      await tabs.until(tab.client.setData(path, encodeRecord({ ...record, unfit: [{ worker: id, why }] })))
      return task
    }
    const [waits, expires] = [await add('waits', {}), await add('expires', { expires: 5000 })]
    await tabs.pass(2000)
    expect(await tabs.until(waits.report())).toMatchObject({
      state: 'waiting',
      reason: `no worker that is open can do it: ${why}`,
    })
    expect(warn.mock.calls.filter(([text]) => String(text).includes(why))).toHaveLength(1)
    await tabs.pass(4000)
    expect((await tabs.until(expires.report())).reason).toContain(why)
    expect(ran).toEqual([])
    await tabs.until((await tabs.openQueue()).queue.worker({ slow }))
    expect(await tabs.until(waits.result())).toBe('waits')
    await tabs.close()
  },
)
