import { describe, expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { newRecord } from '../../../src/task-client/adding/new-task.ts'
import { withoutFurtherAttempts } from '../../../src/task-model/records/replaced.ts'
import { retryDelay } from '../../../src/task-model/records/retry-policy.ts'
import { decodeRecord, encodeRecord, readRecord, type TaskRecord } from '../../../src/task-model/records/task-record.ts'
import { decodeWorker, encodeWorker } from '../../../src/task-model/records/worker-record.ts'
import { awaited } from '../../../src/task-model/task-facts.ts'
import {
  crashedRecord,
  doneRecord,
  failedRecord,
  givenBackRecord,
  revivedRecord,
  stoppedRecord,
  unfitRecord,
} from '../../../src/task-model/transitions.ts'
import { fromValue, toValue } from '../../../src/task-model/values/value.ts'

const task = (...given: readonly [unknown?]) =>
  newRecord('resize', toValue('input', given.length === 0 ? { a: 1 } : given[0], 1000), 'nonce', {
    retry: { max: 2, backoff: { delay: 100, jitter: 0.5 } },
    requires: { gpu: true },
  })

const codeOf = (act: () => unknown): unknown => {
  try {
    act()
  } catch (error) {
    return error instanceof KeeperError ? `${error.code} ${error.path ?? ''}`.trim() : error
  }
  return null
}

describe('a task record', () => {
  test.each([[{ a: [1, null, 'ä'] }], [undefined], [null], [new Uint8Array([0, 255, 7])], ['']])(
    'carries %j there and back',
    (input) => {
      const record = task(input)
      const read = decodeRecord(encodeRecord(record))
      expect(fromValue(read.value)).toEqual(input)
      expect({ ...read, value: null }).toEqual({ ...record, value: null })
    },
  )

  test('refuses malformed records', () => {
    const good = encodeRecord(task())
    expect(readRecord(null)).toBeNull()
    expect(readRecord(new Uint8Array(3))).toBeNull()
    expect(readRecord(new Uint8Array([255, 255, 255, 255, 1]))).toBeNull()
    for (let i = 0; i < good.length - 8; i++) {
      const cut = good.slice(0, i)
      expect(readRecord(cut)).toBeNull()
    }
    const text = new TextDecoder().decode(good.subarray(4))
    for (const [from, to] of [
      ['"state":"wait"', '"state":"gone"'],
      ['"attempt":0', '"attempt":-'],
      ['"fails":0', '"fails":"'],
      ['"v":1', '"v":2'],
      ['{"gpu":true}', '{"gpu":null}'],
    ] as const) {
      const bytes = new TextEncoder().encode(text.replace(from, to))
      const length = new Uint8Array(4)
      new DataView(length.buffer).setUint32(0, bytes.length - '{"a":1}'.length)
      expect(readRecord(new Uint8Array([...length, ...bytes])), to).toBeNull()
    }
  })

  test('names the invalid argument', () => {
    expect(codeOf(() => toValue('input', 'x'.repeat(2000), 1000))).toBe('TooLarge input')
    expect(codeOf(() => toValue('input', () => 1, 1000))).toBe('BadArguments input')
    const none = toValue('input', undefined, 0)
    expect(codeOf(() => newRecord('', none, 'n', {}))).toBe('BadArguments name')
    expect(codeOf(() => newRecord('a', none, 'n', { delay: -1 }))).toBe('BadArguments delay')
    expect(codeOf(() => newRecord('a', none, 'n', { priority: 0.5 }))).toBe('BadArguments priority')
    expect(codeOf(() => newRecord('a', none, 'n', { retry: { max: -1 } }))).toBe('BadArguments retry.max')
    expect(codeOf(() => newRecord('a', none, 'n', { retry: { backoff: { jitter: Number.NaN } } }))).toBe(
      'BadArguments retry.backoff.jitter',
    )
  })
})

describe('the record after a step', () => {
  test('failures use up the retries, with a growing delay; crashes have a limit of their own', () => {
    const failure = { name: 'Error', message: 'no' }
    const once = failedRecord(task(), 'w/x.0', failure, false, 0)
    expect(once).toMatchObject({ state: 'wait', fails: 1, attempt: 1, delay: 100 })
    const crashed = crashedRecord(once)
    expect(crashed).toMatchObject({ state: 'wait', fails: 1, crashes: 1, attempt: 2, delay: 0 })
    const twice = failedRecord(crashed, 'w/x.2', failure, false, 1)
    expect(twice).toMatchObject({ state: 'wait', fails: 2, attempt: 3, delay: 300 })
    expect(failedRecord(twice, 'w/x.3', failure, false, 0)).toMatchObject({ state: 'failed', fails: 3, failure })
    expect(failedRecord(task(), 'w/x.0', failure, true, 0)).toMatchObject({ state: 'failed' })
    let record = task()
    for (let i = 0; i < 3; i++) record = crashedRecord(record)
    expect(record.state).toBe('wait')
    expect(crashedRecord(record)).toMatchObject({ state: 'failed', failure: { name: 'WorkerCrashed' } })
  })

  test('stops count again from each new checkpoint, and not from one that is saved again', () => {
    const stopAt = (record: TaskRecord, offset: number): TaskRecord =>
      decodeRecord(encodeRecord(stoppedRecord({ ...record, checkpoint: { offset } })))
    let record = task()
    for (let offset = 1; offset <= 200; offset++) record = stopAt(record, offset)
    expect(record).toMatchObject({ state: 'wait', stops: 1, delay: 0 })
    for (let stops = 1; stops < 90; stops++) record = stopAt(record, 200)
    expect(record).toMatchObject({ state: 'wait', stops: 90 })
    expect(stopAt(record, 200).state).toBe('failed')
    expect(stopAt(record, 201)).toMatchObject({ state: 'wait', stops: 1 })
    expect(stopAt({ ...task(), maxCrashes: 0 }, 1).state).toBe('failed')
  })

  test('stops of a service worker count apart from crashes, and end a task that never finishes', () => {
    let record = stoppedRecord(task())
    expect(record).toMatchObject({ state: 'wait', stops: 1, crashes: 0, attempt: 1, delay: 0 })
    for (let stops = 1; stops < 90; stops++) record = decodeRecord(encodeRecord(stoppedRecord(record)))
    expect(record).toMatchObject({ state: 'wait', stops: 90, crashes: 0, delay: 1000 })
    const failed = stoppedRecord(record)
    expect(failed).toMatchObject({ state: 'failed', failure: { name: 'WorkerCrashed' } })
    expect(revivedRecord(failed, []).stops).toBeUndefined()
    expect(stoppedRecord({ ...task(), maxCrashes: 0 }).state).toBe('failed')
    expect(stoppedRecord(withoutFurtherAttempts(task(), 'newer') as TaskRecord).state).toBe('cancelled')
  })

  test('only the first attempt waits for other tasks, also after a retry by hand', () => {
    const failure = { name: 'Error', message: 'no' }
    const first = { ...task(), after: ['a', 'b'] }
    const second = failedRecord(first, null, failure, false, 0)
    const failed = failedRecord(second, null, failure, true, 0)
    const revived = decodeRecord(encodeRecord(revivedRecord(failed, ['b'])))
    const steps = [first, second, failed, revived, crashedRecord(revived)]
    expect(steps.map(awaited)).toEqual([['a', 'b'], [], [], ['b'], []])
    // The next time that it is retried, it may have to wait for the other one again.
    expect(revived.after).toEqual(['a', 'b'])
  })

  test('a done task drops its input', () => {
    const done = doneRecord(task(), 'w/x.0', toValue('result', 'out', 100))
    expect(fromValue(decodeRecord(encodeRecord(done)).value)).toBe('out')
  })

  test('backoff is fixed, or doubles up to its limit', () => {
    const fixed = { max: 9, growth: 1, delay: 50, delayMax: 10, jitter: 0 } as const
    expect([1, 2, 9].map((fails) => retryDelay(fixed, fails, 0))).toEqual([50, 50, 50])
    const growing = { max: 9, growth: 2, delay: 50, delayMax: 300, jitter: 0.1 } as const
    expect([1, 2, 3, 4, 1000].map((fails) => retryDelay(growing, fails, 0))).toEqual([50, 100, 200, 300, 300])
    expect(retryDelay(growing, 4, 0.5)).toBe(315)
  })
})

test('a worker record is checked', () => {
  const worker = { slots: 4, labels: { gpu: true, zone: 'b' }, names: ['a'] }
  expect(decodeWorker(encodeWorker(worker))).toMatchObject(worker)
  const text = (value: string) => new TextEncoder().encode(value)
  for (const bad of ['', '[]', 'null', '{"slots":-1,"labels":{},"names":[]}', '{"slots":1,"labels":{},"names":[1]}']) {
    expect(
      codeOf(() => decodeWorker(text(bad))),
      bad,
    ).toBe('MarshallingError')
  }
})

test('a task that a newer one has replaced while it ran has no further attempt', () => {
  const failure = { name: 'Error', message: 'no' }
  const record = withoutFurtherAttempts(task(), 'newer') as TaskRecord
  const ends = [failedRecord(record, 'w/x.0', failure, false, 0), crashedRecord(record), givenBackRecord(record)]
  ends.push(unfitRecord(record, { worker: 'a', why: 'offline' }))
  for (const end of ends) {
    expect(end).toMatchObject({ state: 'cancelled', failure: { message: 'replaced by newer' } })
  }
  expect(doneRecord(record, 'w/x.0', toValue('result', 1, 100)).state).toBe('done')
})

test('text is stored with the kind json, as a value and as a kept input', () => {
  const record = { ...task(new Map()), input: toValue('input', 1, 100) }
  const bytes = encodeRecord(record)
  const stored = new TextDecoder().decode(bytes)
  expect(stored).toContain('"value":"json"')
  expect(stored).toContain('"input":{"kind":"json","text":"1"}')
  expect(decodeRecord(bytes)).toMatchObject({ value: { kind: 'text' }, input: { kind: 'text' } })
})
