import { expect, test } from 'vitest'
import { multiPacket } from '../../../src/client/multi-packet.ts'
import { returnTasks } from '../../../src/task-model/return-tasks.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

/** Pages whose server does what a replica does for a page that is being closed. */
class Replicas extends QueueTabs {
  override readonly server = new Standalone({
    seed: 7,
    lastRequests: (ephemerals, read) => returnTasks(ephemerals, read).map(multiPacket),
  })
}

test.each([
  { how: 'said goodbye', crashes: 0 },
  { how: 'closed its keeper', crashes: 0 },
  { how: 'crashed', crashes: 1 },
])(
  'of a page that $how, a running task uses up $crashes of its crashes, and runs elsewhere',
  async ({ how, crashes }) => {
    const tabs = new Replicas()
    await tabs.dispatch()
    const [left, stays] = [await tabs.openQueue(), await tabs.openQueue()]
    const began: string[] = []
    const handlers = (name: string) => ({
      slow: () => {
        began.push(name)
        return new Promise<string>(() => undefined)
      },
    })
    await tabs.until(left.queue.worker(handlers('left'), { slots: 2 }))
    const handles = await tabs.until(
      Promise.all([left.queue.add('slow', 'a', { id: 'a' }), left.queue.add('slow', 'b', { id: 'b' })]),
    )
    await tabs.pass(1000)
    expect(began).toEqual(['left', 'left'])
    const { sessionId } = left.tab.client
    if (how === 'said goodbye') tabs.server.server.saidGoodbye(sessionId)
    if (how === 'closed its keeper') await tabs.until(left.tab.client.close())
    else tabs.server.expire(sessionId)
    await tabs.until(stays.queue.worker(handlers('stays'), { slots: 2 }))
    await tabs.pass(2000)
    expect(began).toEqual(['left', 'left', 'stays', 'stays'])
    for (const { id } of handles) {
      const report = await tabs.until(stays.queue.handle('slow', id).report())
      expect(report).toMatchObject({ state: 'running', attempt: 1, crashes })
    }
    expect(left.tab.client.state).not.toBe('connected')
    expect(tabs.problems).toEqual([])
  },
)

test('a write that waits for a sync is applied before its session ends, also if the page runs a task', async () => {
  const tabs = new Replicas()
  await tabs.dispatch()
  const [left, stays] = [await tabs.openQueue(), await tabs.openQueue()]
  await tabs.until(left.queue.worker({ slow: () => new Promise<string>(() => undefined) }))
  await tabs.until(left.queue.add('slow', 'a'))
  await tabs.pass(1000)
  const { client } = left.tab
  const calls = [client.sync(), client.create('/last'), client.close()]
  await tabs.until(Promise.allSettled(calls))
  expect(await tabs.until(stays.tab.client.exists('/last'))).not.toBeNull()
})
