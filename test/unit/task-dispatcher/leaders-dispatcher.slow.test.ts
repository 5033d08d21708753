import { afterEach, beforeEach, expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { LeadersDispatcher } from '../../../src/task-dispatcher/leaders-dispatcher.ts'
import { QUEUES_ROOT, QueuePaths } from '../../../src/task-model/queue-paths.ts'
import type { TaskHandle } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { openThreeReplicas } from '../../fixtures/three-replicas.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
beforeEach(() => {
  tabs = new QueueTabs()
  tabs.isInLeadersProcess = true
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const textOf = (frame: Uint8Array): string => new TextDecoder('latin1').decode(frame)

/** The next frame whose text is such takes a second, and `meanwhile` is called when it leaves. */
function delayNext(isMeant: (text: string) => boolean, meanwhile: () => void): void {
  let isFound = false
  tabs.fate = (frame) => {
    const isDelayed = !isFound && isMeant(textOf(frame))
    tabs.lag = () => {
      tabs.lag = () => 0
      return isDelayed ? 1000 : 0
    }
    isFound ||= isDelayed
    if (isDelayed) meanwhile()
    return 'passes'
  }
}

test('a task that is added while the dispatcher reads the queue is not forgotten', async () => {
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => n * 2 }))
  await tabs.until(queue.add('double', 1, { id: 'first' }))
  let late: Promise<TaskHandle<number>> | undefined
  // In the leader's process it would read so small a queue within one turn.
  tabs.isInLeadersProcess = false
  await tabs.pass(100)
  // The dispatcher has read the list of tasks by now.
  delayNext(
    (text) => text.includes('/first'),
    () => {
      late = queue.add('double', 2)
    },
  )
  await tabs.dispatch()
  await tabs.pass(2000)
  const task = await tabs.until(late as Promise<TaskHandle<number>>)
  expect(await tabs.until(task.result())).toBe(4)
})

test('a task that is added after a pause does not start', async () => {
  await tabs.dispatch()
  const { queue, tab } = await tabs.openQueue()
  let runs = 0
  await tabs.until(queue.worker({ double: (n) => ++runs * n }))
  const { queue: other } = await tabs.openQueue()
  await tabs.until((await tabs.until(other.add('double', 1))).result())
  await tabs.pass(100)
  runs = 0
  // The dispatcher learns of the pause at once, but reads it only after a write with its fence.
  let adding: Promise<TaskHandle<number>> | undefined
  delayNext(
    (text) => text.includes(new QueuePaths('q').ctl),
    () => {
      adding = other.add('double', 2)
    },
  )
  await tabs.until(tab.client.setData('/tk/q/q', JSON.stringify({ paused: true })))
  await tabs.pass(100)
  const task = await tabs.until(adding as Promise<TaskHandle<number>>)
  await tabs.pass(3000)
  expect([runs, await tabs.until(task.state())]).toEqual([0, 'waiting'])
  await tabs.until(queue.resume())
  expect(await tabs.until(task.result())).toBe(2)
})

test('an assignment is not resent after a connection loss, because it may rest on uncommitted changes', async () => {
  const { dispatcher } = await tabs.dispatch()
  const { tab, queue } = await tabs.openQueue()
  const { id } = await tabs.until(queue.worker({ double: (n) => n * 2 }))
  let sent = 0
  tabs.fate = (frame) => {
    if (!textOf(frame).includes(`/a/${id}/t.0`)) return 'passes'
    sent++
    return 'cut before'
  }
  await tabs.until(queue.add('double', 1, { id: 't' }))
  await tabs.until(dispatcher.ended)
  await tabs.pass(3000)
  expect([sent, (await tabs.until(tab.client.getChildren(`/tk/q/q/a/${id}`))).children]).toEqual([1, []])
})

test('a dispatcher ends when its replica no longer leads, since prepared changes may never be committed', async () => {
  const { dispatcher } = await tabs.dispatch()
  // Another listener takes the place of the dispatcher's, which is told that its time is over, as
  // when the replica no longer leads.
  tabs.server.followPrepared(QUEUES_ROOT, () => false)
  await tabs.until(dispatcher.ended)
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => n * 2 }))
  const task = await tabs.until(queue.add('double', 1))
  await tabs.dispatch()
  expect(await tabs.until(task.result())).toBe(2)
})

test('among three replicas a task and its assignment are proposed together', async () => {
  const surroundings = {
    clock: nodeClock,
    random: (into: Uint8Array<ArrayBuffer>) => crypto.getRandomValues(into),
    wallTime: () => Date.now(),
  }
  const frames: string[] = []
  const replicas = await openThreeReplicas((frame) => frames.push(textOf(frame)), new LeadersDispatcher(surroundings))
  const client = Client.connect(replicas.connect, { clock: nodeClock, random: Math.random })
  try {
    const queue = new TaskQueue({ ...surroundings, client }, 'q')
    await queue.worker({ work: () => 'done' })
    const first = await queue.add('work', null, { id: 'first' })
    expect(await first.result()).toBe('done')
    const second = await queue.add('work', null, { id: 'second' })
    expect(await second.result()).toBe('done')
    const isProposal = (frame: string): boolean => frame.includes('/second') && frame.includes('/second.0')
    const isRecord = (frame: string): boolean => /\/t\/[0-9a-f]{2}\/second/.test(frame) && frame.includes('"wait"')
    // The follower without a client may get its proposal after the result has come.
    await expect.poll(() => frames.filter((frame) => isProposal(frame) && isRecord(frame))).toHaveLength(2)
  } finally {
    await client.close()
    await replicas.stop()
  }
})
