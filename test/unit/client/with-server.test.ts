import { afterEach, expect, test } from 'vitest'
import type { WatchEvent, WatchNotice } from '../../../src/client/api.ts'
import { addWatch, removeWatches } from '../../../src/client/callback-watches.ts'
import { Client } from '../../../src/client/client.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

const open: Client[] = []
const client = (server: Standalone, clock: ManualClock, more = {}): Client => {
  const made = Client.connect(server.connect, { clock, random: () => 0.5, sessionTimeout: 6000, ...more })
  open.push(made)
  return made
}
afterEach(() => Promise.all(open.splice(0).map((each) => each.close())))

test('a thousand writes of one turn are applied in order', async () => {
  const server = new Standalone()
  const one = client(server, new ManualClock())
  await one.create('/n')
  const paths = await Promise.all(
    Array.from({ length: 1000 }, () => one.create('/n/s-', null, { mode: 'persistentSequential' })),
  )
  expect(paths.map(({ path }) => Number(path.slice(-10)))).toEqual(Array.from({ length: 1000 }, (_, i) => i))
  expect((await one.getChildren('/n')).children.length).toBe(1000)
})

test('the session, its ephemeral nodes and its watches survive a lost connection', async () => {
  const server = new Standalone()
  const clock = new ManualClock()
  const [one, other] = [client(server, clock), client(server, clock)]
  await one.create('/e', 'x', { mode: 'ephemeral' })
  const seen: string[] = []
  await one.getData('/e', { watch: ({ type }) => seen.push(type) })
  const id = one.sessionId
  server.cut()
  await server.settled()
  expect([one.state, other.state]).toEqual(['suspended', 'suspended'])
  await clock.advance(100)
  await other.setData('/e', 'y')
  await one.sync()
  expect([one.state, one.sessionId, seen]).toEqual(['connected', id, ['NodeDataChanged']])
})

test('a call that waits while the server is stopped is done after its start', async () => {
  const server = new Standalone()
  const clock = new ManualClock()
  const one = client(server, clock)
  await one.connected()
  server.stop()
  await server.settled()
  const waiting = one.create('/later')
  await clock.advance(1000)
  server.start()
  await clock.advance(2500)
  expect((await waiting).path).toBe('/later')
})

test('a stream reports changes in order, and continues after a lost connection', async () => {
  const server = new Standalone()
  const clock = new ManualClock()
  const [one, other] = [client(server, clock), client(server, clock)]
  const stream = await one.watch('/t', { recursive: true })
  const seen: WatchNotice[] = []
  const reading = (async () => {
    for await (const notice of stream) {
      seen.push(notice)
      if (notice.type === 'NodeDeleted') return
    }
  })()
  await other.create('/t')
  await other.multi([
    { op: 'create', path: '/t/a' },
    { op: 'setData', path: '/t/a', data: '1' },
  ])
  await one.sync()
  server.cut()
  await server.settled()
  await clock.advance(100)
  await other.delete('/t/a')
  await reading
  expect(seen.map(({ type, path }) => `${type} ${path}`)).toEqual([
    'NodeCreated /t',
    'NodeCreated /t/a',
    'NodeDataChanged /t/a',
    'lost /t',
    'resumed /t',
    'NodeDeleted /t/a',
  ])
  const zxids = seen.filter(({ type }) => type.startsWith('Node')).map(({ zxid }) => zxid)
  expect(zxids).toEqual([...zxids].sort((a, b) => a - b))
})

// For a plain client the server keeps one watch on each path, as ZooKeeper does before 3.9.
test.each([
  ['several watches', false],
  ['one watch', true],
])('streams of both kinds and one-shot watches share a path on which the server keeps %s', async (_, plain) => {
  const server = new Standalone()
  const clock = new ManualClock()
  const [one, other] = [client(server, clock, { plain }), client(server, clock)]
  await other.create('/t')
  const deep = await one.watch('/t', { recursive: true })
  const shallow = await one.watch('/t')
  const once: string[] = []
  const options = { watch: ({ type }: WatchEvent) => once.push(type) }
  await Promise.all([one.getData('/t', options), one.getChildren('/t', options)])
  await other.setData('/t', '1')
  await other.setData('/t', '2')
  await other.create('/t/a')
  await one.sync()
  const take = async (stream: AsyncIterableIterator<WatchNotice>, count: number): Promise<string[]> => {
    const seen: string[] = []
    while (seen.length < count) seen.push(((await stream.next()).value as WatchNotice).type)
    return seen
  }
  expect(await take(deep, 3)).toEqual(['NodeDataChanged', 'NodeDataChanged', 'NodeCreated'])
  expect(await take(shallow, 3)).toEqual(['NodeDataChanged', 'NodeDataChanged', 'NodeChildrenChanged'])
  expect(once).toEqual(['NodeDataChanged', 'NodeChildrenChanged'])
  // One-shot watches that are left when the streams end still fire.
  await one.getChildren('/t', options)
  await Promise.all([deep.return?.(), shallow.return?.()])
  await other.delete('/t/a')
  await one.sync()
  expect(once).toEqual(['NodeDataChanged', 'NodeChildrenChanged', 'NodeChildrenChanged'])
})

test('removing the one-shot watches of one kind leaves the persistent ones as they are', async () => {
  const one = client(new Standalone(), new ManualClock())
  await one.create('/a')
  const seen: string[] = []
  await addWatch(one, '/a', ({ type }) => seen.push(type))
  await one.getData('/a', { watch: () => seen.push('one-shot') })
  expect(await removeWatches(one, '/a', { type: 'data' })).toEqual(['data'])
  await one.setData('/a', 'x')
  await one.create('/a/b')
  expect(seen).toEqual(['NodeDataChanged', 'NodeChildrenChanged'])
})

test('the watch of a stream that has ended is removed once the one-shot watches of its path have fired', async () => {
  const server = new Standalone()
  const one = client(server, new ManualClock())
  await one.create('/a')
  const stream = await one.watch('/a')
  await one.getData('/a', { watch: () => undefined })
  await stream.return?.()
  expect(server.server.status().watches).toBeGreaterThan(0)
  await one.delete('/a')
  await server.settled()
  expect(server.server.status().watches).toBe(0)
})
