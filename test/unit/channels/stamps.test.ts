import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { TO_ALL_BYTES_MAX, TO_ONE_BYTES_MAX } from '../../../src/channels/limits.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { Stamps } from '../../../src/keeper/channels/stamps.ts'
import { type Tab, Tabs } from '../recipes/tabs.ts'
import { type Tab as Member, messages, World } from './world.ts'

let tabs: Tabs
let sender: Tab
beforeEach(async () => {
  tabs = new Tabs(1)
  sender = await tabs.open()
})
afterEach(() => tabs.close())

const stamped = (): Uint8Array => new Stamps(sender).add(utf8('hello'))

test('a page syncs once for the messages that are ahead of it, and not for later ones', async () => {
  const receiver = await tabs.open()
  const sync = vi.spyOn(receiver.client, 'sync')
  const stamps = new Stamps(receiver)
  await tabs.until(sender.client.create('/a'))
  for (let i = 0; i < 3; i++) expect(fromUtf8(stamps.take(stamped()))).toBe('hello')
  expect(sync).toHaveBeenCalledTimes(1)
  await tabs.until(receiver.client.exists('/a'))
  stamps.take(stamped())
  expect(sync).toHaveBeenCalledTimes(1)
  await tabs.until(sender.client.create('/b'))
  stamps.take(stamped())
  expect(sync).toHaveBeenCalledTimes(2)
})

test.each([Number.POSITIVE_INFINITY, Number.NaN, -1, 2 ** 52])(
  'the false stamp %d blocks no read, and hides no later stamp',
  async (zxid) => {
    const receiver = await tabs.open()
    const stamps = new Stamps(receiver)
    const message = stamped()
    new DataView(message.buffer).setFloat64(0, zxid)
    stamps.take(message)
    const sync = vi.spyOn(receiver.client, 'sync')
    await tabs.until(sender.client.create('/a'))
    stamps.take(stamped())
    expect(sync).toHaveBeenCalledTimes(1)
    expect(await tabs.until(receiver.client.exists('/a'))).not.toBeNull()
  },
)

test('a message that is too short for a stamp is empty', () => {
  expect(new Stamps(sender).take(Uint8Array.of(1, 2, 3))).toHaveLength(0)
})

test('without a connection, reads do not wait for the sync', async () => {
  const sessions = new Sessions(() => Promise.reject(new Error('no quorum')), {
    clock: sender.clock,
    random: () => 0.25,
    askOffline: async (packets) => packets.map((one) => tabs.server.server.answerOffline(one)),
  })
  tabs.clients.push(sessions)
  await tabs.until(sender.client.create('/a'))
  new Stamps(sessions).take(stamped())
  expect(await sessions.calls.exists('/a')).not.toBeNull()
})

test('the stamp does not count towards the size of a message', async () => {
  const world = new World()
  const [a, b] = world.tabs(2) as [Member, Member]
  world.link(a, b)
  const [here, there] = [a.page.channel<string>(), b.page.channel<string>()]
  await world.time.advance(2000)
  // A text is encoded as one byte for its format, and its JSON.
  const largest = (limit: number): string => 'x'.repeat(limit - 3)
  expect(() => here.postMessage(`${largest(TO_ALL_BYTES_MAX)}x`)).toThrow(/over the limit/)
  here.postMessage(largest(TO_ALL_BYTES_MAX))
  await world.time.advance(2000)
  here.postMessage(largest(TO_ONE_BYTES_MAX), { to: b.page.session })
  await world.time.advance(10_000)
  expect(messages(there.heard).map((text) => String(text).length)).toEqual([TO_ALL_BYTES_MAX - 3, TO_ONE_BYTES_MAX - 3])
})
