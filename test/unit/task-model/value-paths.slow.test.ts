// A value arrives as it was sent on every path, or the call is refused.
// @module-tag full
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { outlineOf } from '../../../src/task-client/jobs/input-digest.ts'
import type { StoredJob } from '../../../src/task-client/jobs/job.ts'
import { rewriteHead } from '../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import type { AnyTasks, Handlers } from '../../../src/task-model/task-types.ts'
import { packResults } from '../../../src/task-model/values/guest-result.ts'
import { encodeItem } from '../../../src/task-model/values/item.ts'
import { toValue } from '../../../src/task-model/values/value.ts'
import { unpackResults } from '../../../src/task-worker/guests/guest-values.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { datedValue, nested, REFUSED, samples } from '../../fixtures/values.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { ExecutorTabs, numbers, PLACES } from '../tasks/executor-tabs.ts'

let tabs: ExecutorTabs
beforeEach(async () => {
  tabs = new ExecutorTabs(3)
  await tabs.dispatch()
})
afterEach(() => tabs.close())

const handlers = (): Handlers<AnyTasks> => ({
  echo: (input, { shared }) => [input, shared],
  async resume(input, { attempt, checkpoint, saveCheckpoint }) {
    if (attempt > 0) return checkpoint
    await saveCheckpoint(input)
    throw new Error('once more')
  },
})

describe.each(PLACES)('with handlers in a %s', (place) => {
  test('inputs, shared values, meta and results arrive unchanged, also on a page that opens later', async () => {
    await tabs.work(place, handlers)
    const { queue } = await tabs.page()
    const values = await samples(80)
    const few = values.slice(0, 12)
    const alone = few.map((value) => [value, undefined])
    const single = await tabs.until(Promise.all(few.map((value) => queue.add('echo', value))))
    const together = await tabs.until(queue.addAll(few.map((input) => ({ name: 'echo', input }))))
    for (const tasks of [single, together])
      expect(await tabs.until(Promise.all(tasks.map((task) => task.result())))).toEqual(alone)

    const [shared] = values
    const job = await tabs.until(queue.map('echo', values, { id: 'j', shared, meta: shared }))
    const results = values.map((value) => [value, shared])
    expect(await tabs.until(job.result())).toEqual(results)
    const later = await tabs.until((await tabs.page()).queue.job('j'))
    if (later === null) throw new Error('the job is gone')
    expect(await tabs.until(later.result())).toEqual(results)
    expect([job.meta, later.meta, await tabs.until(later.shared())]).toEqual([shared, shared, shared])
    expect(later.meta).toBe(later.meta)
  })

  test.each(REFUSED)('a result with $name is refused with a short reason', async ({ make, reason }) => {
    captureWarnings()
    await tabs.work(place, () => ({ make }))
    const task = await tabs.until((await tabs.page()).queue.add('make', 0))
    await tabs.pass(2000)
    // After a guest's failure, the task waits for another worker.
    const text = place.includes('guest')
      ? String((await tabs.until(task.report())).reason)
      : String(await tabs.errorOf(task.result()))
    expect(text).toMatch(reason)
    expect(text.length).toBeLessThan(300)
  })
})

test.each(['page', 'Web Worker'] as const)(
  'checkpoints of tasks and of items arrive unchanged in a %s',
  async (place) => {
    await tabs.work(place, handlers)
    const { queue } = await tabs.page()
    const values = await samples(40)
    const job = await tabs.until(queue.map('resume', values, { retry: { max: 1, backoff: 0 } }))
    expect(await tabs.until(job.result())).toEqual(values)
  },
)

test("a schedule's input arrives unchanged", async () => {
  const seen: unknown[] = []
  await tabs.work('page', () => ({ note: (input) => void seen.push(input) }))
  const { queue } = await tabs.page()
  const [input] = await samples(1)
  await tabs.until(queue.schedule('s', { every: 60_000 }, { name: 'note', input }))
  await tabs.pass(130_000)
  expect(seen.slice(0, 2)).toEqual([input, input])
})

test.each(REFUSED)('every call refuses $name', async ({ make, code, reason }) => {
  const { queue } = await tabs.page()
  const input = make()
  const calls = [
    () => queue.add('echo', input),
    () => queue.addAll([{ name: 'echo', input }]),
    () => queue.map('echo', [input]).then((job) => job.added),
    () => queue.map('echo', [1], { shared: input }),
    () => queue.map('echo', [1], { meta: input }),
    () => queue.schedule('s', { every: 60_000 }, { name: 'echo', input }),
  ]
  for (const call of calls) {
    const error = await tabs.errorOf(call())
    expect(error).toMatchObject({ code, message: expect.stringMatching(reason) })
    expect(String(error).length).toBeLessThan(200)
  }
})

test('a value that JSON can represent is stored as JSON, with shared references and up to the deepest level', () => {
  const point = { x: 1 }
  for (const value of [{ at: '1970-01-01T00:00:00.000Z', none: undefined }, [point, point], nested(1000)])
    expect(toValue('input', value, 1e6).bytes).toEqual(utf8(JSON.stringify(value)))
})

test('inputs that differ in a Date are different inputs', async () => {
  await tabs.work('page', handlers)
  const { queue } = await tabs.page()
  const run = async (time: number): Promise<unknown> => {
    const job = await queue.map('echo', [{ at: new Date(time) }], { id: 'j' })
    await job.added
    return job.result()
  }
  expect(await tabs.until(run(1))).toEqual(await tabs.until(run(1)))
  for (const other of [2, Number.NaN]) expect(await tabs.codeOf(run(other))).toBe('NodeExists')
})

test('a job whose Dates were stored as text, as 0.9 did, resumes with the same Dates', async () => {
  const inputs = [...numbers(40), Number.NaN].map((time) => ({ at: new Date(time) }))
  const stored = JSON.parse(JSON.stringify(inputs))
  const first = await tabs.page()
  // A job without an id has the digests of 0.9, apart from that of `shared`.
  const old = await tabs.until(first.queue.map('echo', stored, { shared: stored[1] }))
  await tabs.until(old.added)
  const sharedDigest = outlineOf(encodeItem('shared', stored[1], false))
  const { key } = old as StoredJob<unknown>
  await tabs.until(
    rewriteHead(first.tab.client, new QueuePaths(first.queue.name), key, (head) => ({ ...head, sharedDigest })),
  )
  await tabs.work('page', handlers)
  const job = await tabs.until((await tabs.page()).queue.map('echo', inputs, { id: old.id, shared: inputs[1] }))
  await tabs.until(job.added)
  expect(await tabs.until(job.result())).toEqual(stored.map((input: unknown) => [input, stored[1]]))
})

test("a guest's result takes at most a few times the size of its message", async () => {
  await fc.assert(
    fc.property(datedValue, (value) => {
      const parcel = packResults([value])
      const arrived = unpackResults(parcel)[0]?.()
      expect(arrived).toEqual(value)
      expect(toValue('result', arrived, 1e9).bytes.length).toBeLessThan(4 * utf8(parcel.text).length)
    }),
  )
  for (const tag of ['#Date:1', '#Date:', '#Map', '#']) {
    const [read] = unpackResults({ text: JSON.stringify([{ value: [tag] }]), parts: [] })
    expect(read).toThrow('unknown tag')
  }
})
