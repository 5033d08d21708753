import { expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { assign, fence } from '../../../src/task-dispatcher/transitions.ts'
import { QUEUES_ROOT, QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { Quota } from '../../simulation/space/quota.ts'
import { link, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

const DATA = new Uint8Array(400_000)
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    ({ code }) => code,
  )

async function stage(id = 1) {
  const time = new VirtualTime()
  const quota = new Quota(time, 10e6)
  const tab = new Tab(time, id, {}, quota.openLog)
  /** Creates nodes until one is refused or there are 30, and returns their paths. */
  const fill = async (client: Client): Promise<string[]> => {
    const paths: string[] = []
    while (paths.length < 30 && (await during(time, codeOf(client.create(`/${paths.length}`, DATA)))) === 'ok')
      paths.push(`/${paths.length}`)
    return paths
  }
  return { time, quota, tab, fill }
}

test('a full disk refuses growing writes without a trace in the log, and allows locks and deletion', async () => {
  const { time, tab, fill } = await stage()
  const client = tab.client()
  await during(time, client.create('/lock', 'me', { mode: 'ephemeral' }))
  const paths = await fill(client)
  const { last } = tab.disk
  const calls = [
    client.delete('/lock'),
    client.create('/more', DATA),
    client.create('/lock', 'me', { mode: 'ephemeral' }),
  ]
  expect(await during(time, Promise.all(calls.map(codeOf)))).toEqual(['ok', 'QuotaExceeded', 'ok'])
  expect(tab.disk.last - last).toBe(2)
  expect(tab.notices).toEqual([expect.stringMatching(/^DeviceFull: This browser/)])
  await during(time, Promise.all(paths.map((path) => client.delete(path))))
  await time.advance(5000)
  expect(await fill(client)).toEqual(paths)
})

test('an application that has left 2.5 MB free takes locks and saves small changes indefinitely', async () => {
  const { time, tab, quota } = await stage()
  const client = tab.client()
  await during(time, client.create('/checkpoint'))
  quota.bytes -= quota.free - 2.5e6
  for (let n = 0; n < 40; n++) {
    const paths = Array.from({ length: 50 }, (_, at) => `/lock-${at}`)
    await during(time, Promise.all(paths.map((path) => client.create(path, 'x'.repeat(2000), { mode: 'ephemeral' }))))
    await during(time, Promise.all(paths.map((path) => client.delete(path))))
    // Cancelling a task, which precedes its deletion, is such a write too.
    await during(time, client.setData('/checkpoint', new Uint8Array(200 * (n % 2))))
    await time.advance(1000)
  }
  expect(await during(time, codeOf(client.setData('/checkpoint', new Uint8Array(800))))).toBe('QuotaExceeded')
})

test.each([false, true])('a task gets its lease with 2.5 MB free, if prefetched is %s', async (isPrefetched) => {
  const { time, tab, quota, fill } = await stage()
  const client = tab.client()
  const paths = new QueuePaths('outbox')
  const lease = { wid: 'w', id: 't', attempt: 0, workerVersion: -1, taskVersion: -1, isPrefetched }
  const ops = [fence(paths, -1), ...assign(paths, [lease])]
  for (const { op, path } of ops) if (op !== 'create') await during(time, client.create(path, null, { parents: true }))
  await during(time, client.create(paths.mailbox('w'), null, { parents: true, ifMissing: true }))
  await fill(client)
  quota.bytes -= quota.free - 2.5e6
  await time.advance(5000)
  expect(await during(time, client.multi(ops))).toHaveLength(ops.length)
})

test('only the nodes of task queues reserve room for finishing', async () => {
  const reserveFor = async (...parents: string[]): Promise<number> => {
    const { time, tab } = await stage()
    const client = tab.client()
    for (const path of parents) await during(time, client.create(path))
    const paths = Array.from({ length: 500 }, (_, at) => `${parents.at(-1)}/${at}`)
    await during(time, Promise.all(paths.map((path) => client.create(path, new Uint8Array(400)))))
    await time.advance(5000)
    return tab.replica.reserve
  }
  expect(await reserveFor('/tk', '/tk/notes')).toBeLessThan(4.1e6)
  expect(await reserveFor('/tk', QUEUES_ROOT)).toBeGreaterThan(4.5e6)
})

test('writes that add no data leave what opening and deleting need', async () => {
  const { time, tab, quota, fill } = await stage()
  let client = tab.client()
  const paths = await fill(client)
  const overwrite = (): Promise<string> => during(time, codeOf(client.setData('/0', DATA.subarray(0, 50_000))))
  while ((await overwrite()) === 'ok') await time.advance(100)
  expect(await overwrite()).toBe('QuotaExceeded')
  // These writes have used the reserve, but not the 1.5 MB that opening the log may need.
  expect(quota.free).toBeGreaterThan(1.5e6)
  expect(quota.free).toBeLessThan(2.5e6)
  await during(time, client.close())
  await during(time, tab.replica.close())
  tab.reopen()
  client = tab.client()
  await during(time, Promise.all(paths.map((path) => client.delete(path))))
  await time.advance(15_000)
  expect(await fill(client)).toEqual(paths)
})

test('an application that only takes a lock causes no measurement', async () => {
  const { time, tab, quota } = await stage()
  await during(time, tab.client().create('/lock', 'me', { mode: 'ephemeral' }))
  await time.advance(10_000)
  expect(quota.measurements).toBe(0)
})

test('overwriting a value never fills the disk', async () => {
  const { time, tab } = await stage()
  const client = tab.client()
  await during(time, client.create('/value', DATA))
  for (let n = 0; n < 100; n++) await during(time, client.setData('/value', DATA))
  expect(tab.notices).toEqual([])
})

test.each([
  ['executed', 10e6, 3e6, 'ok'],
  ['refused', 3e6, 10e6, 'QuotaExceeded'],
])('a write that was %s keeps its outcome when it is resent', async (_, before, after, outcome) => {
  const { time, tab, quota } = await stage()
  let pipes = memoryPipe()
  const connect = async () => {
    pipes = memoryPipe()
    tab.replica.clientConnected(pipes[1], { from: 'page', address: '' })
    return pipes[0]
  }
  const client = Client.connect(connect, { clock: time, random: () => 0.5, sessionTimeout: 30_000, keptByHost: true })
  await during(time, client.create('/old'))
  quota.bytes = before
  pipes[1].send = () => undefined
  const calls = Promise.all([client.create('/new', DATA), client.delete('/old')].map(codeOf))
  await time.advance(200)
  quota.bytes = after
  await time.advance(6000)
  pipes[1].close()
  expect(await during(time, calls)).toEqual([outcome, 'ok'])
})

test('a full device without a vote refuses no write of another, and recovers after a deletion there', async () => {
  const { time, tab: phone, fill } = await stage(2)
  const laptop = new Tab(time, 1)
  await link(laptop, phone)
  await time.advance(2000)
  const client = laptop.client()
  const paths = await fill(client)
  expect([paths.length, phone.notices.at(-1)]).toEqual([30, expect.stringContaining('writes of other devices')])
  await during(time, Promise.all(paths.map((path) => client.delete(path))))
  phone.reopen()
  await time.advance(200)
  await link(laptop, phone)
  await time.advance(6000)
  expect(await during(time, codeOf(phone.client().create('/again', DATA)))).toBe('ok')
})
