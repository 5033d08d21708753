import { afterEach, expect, test } from 'vitest'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import type { WatchEvent, WatchNotice } from '../../../src/client/api.ts'
import { Client } from '../../../src/client/client.ts'
import { broughtBy } from '../../../src/client/watch-node.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

const open: Client[] = []
const client = (server: Standalone, more = {}): Client => {
  const made = Client.connect(server.connect, { clock: new ManualClock(), random: () => 0.5, ...more })
  open.push(made)
  return made
}
afterEach(() => Promise.all(open.splice(0).map((each) => each.close())))

/** The text that has come with an event; null: none. */
const textOf = (event: WatchNotice): string | null => {
  const node = broughtBy(event)
  return node === undefined ? null : fromUtf8(node.data ?? new Uint8Array())
}

test('a one-shot watch event includes the znode as a read would return it, and a stream event does not', async () => {
  const one = client(new Standalone())
  await one.create('/a', 'old')
  const stream = await one.watch('/a')
  const events: WatchEvent[] = []
  await one.getData('/a', { watch: (event) => events.push(event) })
  const { version } = await one.setData('/a', 'new')
  expect(events.map(textOf)).toEqual(['new'])
  expect(broughtBy(events[0] as WatchEvent)?.stat).toEqual((await one.getData('/a')).stat)
  expect(version).toBe(1)
  // Applications may compare and print events.
  expect(Object.keys(events[0] as WatchEvent)).toEqual(['type', 'path', 'zxid'])
  expect(textOf((await stream.next()).value as WatchNotice)).toBe(null)
})

test('a create event includes the companion znode only for clients that watch the parent and may read it', async () => {
  const server = new Standalone({ nodeToBringWith: (path) => (path.startsWith('/box/') ? `/t${path.slice(4)}` : null) })
  const [one, other] = [client(server), client(server)]
  await one.create('/box')
  await one.create('/t')
  const mailbox = await one.watch('/box', { recursive: true })
  const everything = await other.watch('/', { recursive: true })
  await one.create('/t/1', 'task')
  await one.create('/box/1')
  await other.addAuth('digest', 'bob:secret')
  await other.create('/t/2', 'secret', { acl: [{ scheme: 'auth', id: '', permissions: ['read'] }] })
  await one.create('/box/2')
  await one.create('/box/3')
  const next = async (stream: AsyncIterator<WatchNotice>) => (await stream.next()).value as WatchNotice
  expect([await next(mailbox), await next(mailbox), await next(mailbox)].map(textOf)).toEqual(['task', null, null])
  const seen = [await next(everything), await next(everything)]
  expect(seen.map((event) => [event.path, textOf(event)])).toEqual([
    ['/t/1', null],
    ['/box/1', null],
  ])
})

test('no event includes more than half a megabyte, and clients without the extensions get no data', async () => {
  const server = new Standalone()
  const events: WatchEvent[] = []
  const watch = (event: WatchEvent): void => void events.push(event)
  const one = client(server)
  await one.create('/a')
  await one.getData('/a', { watch })
  await one.setData('/a', new Uint8Array(600_000))
  await client(server, { plain: true }).getData('/a', { watch })
  await one.setData('/a', 'short')
  expect(events.map(textOf)).toEqual([null, null])
})
