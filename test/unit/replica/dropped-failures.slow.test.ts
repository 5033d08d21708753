// Failed tasks in real replicas whose tree fills up, with the dispatcher in the leader.
import { expect, test } from 'vitest'
import { LeadersDispatcher } from '../../../src/task-dispatcher/leaders-dispatcher.ts'
import type { AnyTasks } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { LOADED_EXTRAS } from '../../../src/testing/loaded-extras.ts'
import { link, Tab } from './tabs.ts'
import { VirtualTime } from './virtual-time.ts'

/** Returns the count in each notice about failed tasks. */
const counts = ({ notices }: Tab): number[] =>
  notices.flatMap((notice) => /^FailedTasksDeleted: (\d+) .* "mail"/.exec(notice)?.[1] ?? []).map(Number)

test('failed tasks make way for other data, and each page is told once how many went', async () => {
  const time = new VirtualTime()
  const during = async <T>(work: Promise<T>): Promise<T> => {
    let hasEnded = false
    const ended = work.finally(() => {
      hasEnded = true
    })
    await Promise.all([ended, time.until(() => hasEnded, 60_000)])
    return work
  }
  const tab = new Tab(time, 1, { treeBytesMax: 6_000_000 })
  const client = tab.client()
  const host = { clock: time, wallTime: time.platform().wall, random: crypto.getRandomValues.bind(crypto) }
  const dispatcher = new LeadersDispatcher(host)
  await time.advance(1000)
  dispatcher.start(tab.replica)
  const queue = new TaskQueue<AnyTasks>({ ...host, client, extras: LOADED_EXTRAS }, 'mail')
  const countFailed = async (): Promise<number> => (await during(queue.stats())).failed
  // Expired tasks fail without a worker.
  await during(queue.addAll(Array(1100).fill({ name: 'send', input: 0, options: { expires: 1 } })))
  await time.advance(20_000)
  expect([await countFailed(), counts(tab)]).toEqual([1100, []])

  for (const path of ['/a', '/b', '/c']) await during(client.create(path, new Uint8Array(700_000)))
  await time.advance(20_000)
  expect([await countFailed(), counts(tab)]).toEqual([1000, [100]])

  const absent = new Tab(time, 2)
  await link(tab, absent)
  await time.advance(10_000)
  expect(counts(absent)).toEqual([100])
  await during(absent.replica.close())
  absent.reopen()
  await link(tab, absent)
  await time.advance(10_000)
  expect([counts(tab), counts(absent)]).toEqual([[100], [100]])
  dispatcher.stop()
  await Promise.all([tab.replica.abandon(), absent.replica.abandon()])
})
