import { afterEach, beforeEach, expect, test } from 'vitest'
import type { PreparedListener } from '../../../src/base/prepared-change.ts'
import type { Op } from '../../../src/client/api.ts'
import { newRecord } from '../../../src/task-client/adding/new-task.ts'
import { DispatcherState } from '../../../src/task-dispatcher/state.ts'
import { Term } from '../../../src/task-dispatcher/term.ts'
import { watchQueues } from '../../../src/task-dispatcher/watch-queues.ts'
import { ensureQueue } from '../../../src/task-model/nodes.ts'
import type { DispatcherContext } from '../../../src/task-model/queue-context.ts'
import { BUCKETS, QUEUES_ROOT, QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { encodeRecord, type TaskRecord } from '../../../src/task-model/records/task-record.ts'
import { doneRecord, givenBackRecord, register, settleRun, submit } from '../../../src/task-model/transitions.ts'
import { NO_VALUE } from '../../../src/task-model/values/value.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

const queue = new QueuePaths('q')
const WORKERS = ['v', 'w']

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
})
afterEach(() => tabs.close())

/** A dispatcher's state that knows only what `followPrepared` reports. */
async function follow(context: DispatcherContext): Promise<DispatcherState> {
  const state = new DispatcherState(null)
  const { signal } = new AbortController()
  const failed = (error: unknown): void => void tabs.problems.push(error)
  const term = new Term(context, queue, 0, state, failed)
  const listener: PreparedListener = (changes) => {
    term.learn(changes ?? [])
    return false
  }
  const following = context.followPrepared(QUEUES_ROOT, listener, { signal, missed: () => failed('missed'), failed })
  await tabs.until(Promise.resolve(following))
  return state
}

/**
 * Without the time at which a task that has ended could have begun, which nothing uses. The size of
 * its files, which is 0 here, is read on demand if its completion was not decoded.
 */
const known = (state: DispatcherState, id: string) => {
  const facts = state.factsOf(id)
  return facts?.state === 'done' ? { ...facts, due: 0, fileBytes: facts.fileBytes ?? 0 } : facts
}

interface Task {
  record: TaskRecord
  version: number
  wid: string | null
}

test.each([1, 2, 3, 4])('a watch gives a dispatcher the same information as the leader does: seed %i', async (seed) => {
  tabs = new QueueTabs(seed)
  tabs.lag = () => tabs.draw() * 20
  const { client } = await tabs.open()
  await tabs.until(ensureQueue(client, queue))
  await tabs.until(Promise.all(Array.from({ length: BUCKETS }, (_, i) => client.create(queue.bucket(i)))))
  const followPrepared = tabs.server.followPrepared.bind(tabs.server)
  const byLeader = await follow({ ...(await tabs.open()), followPrepared })
  const byWatch = await follow(watchQueues(await tabs.open()))
  const writes: Promise<unknown>[] = []
  const write = (ops: readonly Op[]): void => void writes.push(client.multi(ops))
  for (const wid of WORKERS) write(register(queue, wid, { slots: 9, labels: {}, names: ['work'] }))
  const tasks = new Map<string, Task>()
  for (let step = 0; step < 300; step++) {
    const id = `t${Math.floor(tabs.draw() * 40)}`
    const task = tasks.get(id)
    if (task === undefined) {
      const record = newRecord('work', NO_VALUE, 'nonce', {})
      tasks.set(id, { record, version: 0, wid: null })
      write([submit(queue, id, encodeRecord(record))])
    } else if (task.record.state === 'done') {
      tasks.delete(id)
      write([{ op: 'delete', path: queue.record(id) }])
    } else if (task.wid === null) {
      task.wid = WORKERS[step % 2] as string
      write([{ op: 'create', path: queue.lease(task.wid, id, task.record.attempt) }])
    } else {
      const lease = { wid: task.wid, id, attempt: task.record.attempt }
      const isDone = tabs.draw() < 0.5
      task.record = isDone ? doneRecord(task.record, `${task.wid}/${id}`, NO_VALUE) : givenBackRecord(task.record)
      write(settleRun(queue, lease, task.version++, task.record, []))
      task.wid = null
    }
    if (tabs.draw() < 0.2) await tabs.pass(20, 5)
  }
  await tabs.until(Promise.all(writes))
  await tabs.pass(500)
  for (const [id, { wid, version }] of tasks) {
    expect(known(byWatch, id)).toEqual(known(byLeader, id))
    expect([byWatch.factsOf(id)?.version, byWatch.isLeased(id)]).toEqual([version, wid !== null])
  }
  expect(byWatch.stats()).toEqual(byLeader.stats())
  expect(byWatch.stats().workers).toBe(2)
  expect(tabs.problems).toEqual([])
})
