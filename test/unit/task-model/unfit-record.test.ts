import { expect, test } from 'vitest'
import { newRecord } from '../../../src/task-client/adding/new-task.ts'
import { decodeRecord, encodeRecord, type TaskRecord } from '../../../src/task-model/records/task-record.ts'
import { isUnfit, thisEdition } from '../../../src/task-model/records/unfit.ts'
import { decodeWorker, encodeWorker } from '../../../src/task-model/records/worker-record.ts'
import { doneRecord, failedRecord, revivedRecord, unfitRecord } from '../../../src/task-model/transitions.ts'
import { NO_VALUE } from '../../../src/task-model/values/value.ts'

const task = (): TaskRecord => newRecord('resize', NO_VALUE, 'nonce', {})
const stored = (record: TaskRecord): TaskRecord => decodeRecord(encodeRecord(record))
const why = 'its schema has no "size"'

test('a record lists the workers that are unfit for the task, permanently or until their next edition', () => {
  const once = unfitRecord(task(), { worker: 'a', why })
  const twice = stored(unfitRecord(once, { worker: thisEdition('b', { edition: 3 }), why: 'offline' }))
  expect(twice).toMatchObject({ state: 'wait', attempt: 2, fails: 0, crashes: 0, delay: 0 })
  const { unfit = [] } = twice
  expect(unfit).toEqual([
    { worker: 'a', why },
    { worker: 'b~3', why: 'offline' },
  ])
  expect([isUnfit(unfit, 'a', {}), isUnfit(unfit, 'a', { edition: 7 }), isUnfit(unfit, 'c', {})]).toEqual([
    true,
    true,
    false,
  ])
  expect([isUnfit(unfit, 'b', { edition: 3 }), isUnfit(unfit, 'b', { edition: 4 })]).toEqual([true, false])
  const offer = { slots: 1, labels: {}, names: ['resize'], edition: 3 }
  expect(decodeWorker(encodeWorker(offer))).toMatchObject(offer)
})

test('the list survives a failed attempt, and is cleared when the task is done or retried manually', () => {
  const unfit = unfitRecord(task(), { worker: 'a', why })
  const failed = failedRecord(unfit, 'b/x.1', { name: 'Error', message: 'no' }, true, 0)
  expect(stored(failed).unfit).toEqual([{ worker: 'a', why }])
  expect(stored(revivedRecord(failed, [])).unfit).toBeUndefined()
  expect(stored(doneRecord(unfit, 'b/x.1', NO_VALUE)).unfit).toBeUndefined()
})

test('a worker that gets the task again returns it with a growing delay', () => {
  let record = task()
  const delays = Array.from({ length: 8 }, () => {
    record = unfitRecord(record, { worker: 'a', why })
    return record.delay
  })
  expect(delays).toEqual([0, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000])
  expect(record.unfit).toHaveLength(1)
})

test('the field stays small, and many unfit workers do not pass a task round without a delay', () => {
  let record = task()
  const give = (n: number): void => {
    record = unfitRecord(record, { worker: `${n}`.padStart(24, '0'), why: `${n} ${'ä'.repeat(1000)}` })
  }
  for (let n = 0; n < 32; n++) give(n)
  expect(record.delay).toBe(0)
  for (let n = 32; n < 100; n++) give(n)
  expect(record.delay).toBe(30_000)
  expect(record.unfit).toHaveLength(32)
  expect(record.unfit?.at(-1)).toMatchObject({ why: expect.stringMatching(/^99 ä{97}…ä{99}$/) })
  expect(encodeRecord(record).length - encodeRecord(task()).length).toBeLessThan(8000)
})
