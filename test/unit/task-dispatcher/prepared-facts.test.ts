import { expect, test } from 'vitest'
import type { PreparedChange } from '../../../src/base/prepared-change.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { newRecord } from '../../../src/task-client/adding/new-task.ts'
import { PreparedFacts } from '../../../src/task-dispatcher/prepared-facts.ts'
import { DispatcherState } from '../../../src/task-dispatcher/state.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { encodeRecord } from '../../../src/task-model/records/task-record.ts'
import { doneRecord } from '../../../src/task-model/transitions.ts'
import { NO_VALUE } from '../../../src/task-model/values/value.ts'

const queue = new QueuePaths('q')
const path = queue.record('t')
const record = newRecord('work', NO_VALUE, 'nonce', {})
const change = (kind: PreparedChange['kind'], zxid: number, more: Partial<PreparedChange> = {}): PreparedChange => ({
  kind,
  path,
  data: null,
  version: 0,
  zxid: zxid as Zxid,
  time: zxid,
  ...more,
})
const facts = () => {
  const state = new DispatcherState(10)
  return { state, prepared: new PreparedFacts(queue, state, () => undefined) }
}

test('a task is known from its first proposal to its end', () => {
  const { state, prepared } = facts()
  expect(prepared.learn([change('create', 5, { data: encodeRecord(record) })])).toEqual([])
  expect(state.factsOf('t')).toMatchObject({ state: 'wait', czxid: 5, ctime: 5 })
  const done = encodeRecord(doneRecord(record, 'w/t.0', NO_VALUE))
  prepared.learn([change('setData', 7, { data: done, version: 1 })])
  expect(state.factsOf('t')).toMatchObject({ state: 'done', name: 'work', czxid: 5, mzxid: 7, version: 1 })
  prepared.learn([change('delete', 8)])
  expect(state.factsOf('t')).toBeNull()
})

test('a stale read does not overwrite newer state', async () => {
  const { state, prepared } = facts()
  let answer: (found: null) => void = () => undefined
  const read = (): Promise<null> =>
    new Promise((resolve) => {
      answer = resolve
    })
  const reading = prepared.read(path, read, () => state.noRecord('t'))
  prepared.learn([change('create', 5, { data: encodeRecord(record) })])
  answer(null)
  await reading
  expect(state.factsOf('t')).not.toBeNull()
  const again = prepared.read(path, read, () => state.noRecord('t'))
  answer(null)
  await again
  expect(state.factsOf('t')).toBeNull()
})

test('a change to a task that was created earlier requires a read', () => {
  const { prepared } = facts()
  const later = change('setData', 7, { data: encodeRecord(record), version: 1 })
  expect(prepared.learn([later])).toEqual([later])
})

test('a node that is created and deleted in one transaction is ignored', () => {
  const { state, prepared } = facts()
  const worker = { path: queue.worker('w') }
  prepared.learn([change('create', 5, worker), change('delete', 5, worker)])
  expect(state.orders(10).emptyMailboxes).toEqual([])
})
