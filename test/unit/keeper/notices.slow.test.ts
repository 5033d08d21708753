import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { ZnodeClient } from '../../../src/client/api.ts'
import type { KeeperEvents } from '../../../src/keeper/api.ts'
import { Notices } from '../../../src/keeper/notices.ts'
import { type Tab, Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
let tab: Tab
let told: KeeperEvents['notice'][]
let notices: Notices
beforeEach(async () => {
  tabs = new Tabs()
  tab = await tabs.open()
  told = []
  notices = new Notices('plans', (notice) => told.push(notice))
})
afterEach(() => {
  vi.useRealTimers()
  return tabs.close()
})

const messages = (): string[] => told.map(({ message }) => message)
const say = (message: string) => notices.say({ code: 'LinkFailed', message })

test('notices show device names as plain text, and unnamed replicas by number', async () => {
  const names = { 5: 'Ann $& <b>', 7: 'a tablet', 8: `replica 5\n${'x'.repeat(100)}` }
  for (const [id, name] of Object.entries(names))
    await tabs.until(tab.client.create(`/tk/devices/${id}`, name, { parents: true }))
  // The limit of the lookup is in real time, and a busy machine may need longer to load its code.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  notices.client = () => tab.client
  say('Replica 5 has left.')
  say('2 voters are away (replicas 7, 6): wait')
  say('the link to replica 6 was closed')
  say('the server is away')
  say('It waits for replica 8.')
  while (told.length < 5) await tabs.server.settled()
  expect(messages()).toEqual([
    'The page on Ann $& <b> has left.',
    '2 voters are away (the page on a tablet, replica 6): wait',
    'the link to replica 6 was closed',
    'the server is away',
    `It waits for the page on replica 5 ${'x'.repeat(54)}.`,
  ])
})

test('the latest notice of a wait explains the missing connection until the wait is over', () => {
  notices.say({ code: 'Starting', message: 'It starts.' })
  notices.say({ code: 'NoQuorum', message: 'The server is away.' })
  notices.say({ code: 'Over', ends: 'NotKept', message: 'It stores again.' })
  for (let count = 0; count < 60; count++) say('A link has failed.')
  expect(notices.whyUnconnected()).toBe('The server is away.')
  notices.connected()
  expect(notices.whyUnconnected()).toBeUndefined()
})

test('a notice is emitted without names if they cannot be read', async () => {
  const client = { exists: () => new Promise(() => undefined) } as unknown as ZnodeClient
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  notices.client = () => client
  say('Replica 5 has left.')
  await vi.advanceTimersByTimeAsync(2000)
  expect(messages()).toEqual(['Replica 5 has left.'])
})

test('a notice about a wait is followed by exactly one Over notice when the page connects', () => {
  notices.connected()
  notices.say({ code: 'NoQuorum', message: 'The voters are away.' })
  notices.say({ code: 'NoQuorum', message: 'They are still away.' })
  notices.connected()
  notices.connected()
  expect(told.slice(2)).toEqual([{ code: 'Over', ends: 'NoQuorum', message: 'This page is connected to "plans" now.' }])
})
