import { expect, test } from 'vitest'
import type { ReplicaId, SessionId } from '../../../src/base/ids.ts'
import { ChannelRelay } from '../../../src/replica/channels/relay.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'
import { VirtualTime } from '../replica/virtual-time.ts'
import { messages, Page, type Tab, World } from './world.ts'

/** A member's page, and a page without a replica that another member serves. */
function withClient() {
  const world = new World()
  const [a, b] = world.tabs(2) as [Tab, Tab]
  world.link(a, b)
  const client = new Page(world, b.host, 900n, true)
  const closed = new Set<string>()
  world.mayUse = (session, path) => session !== 900n || !closed.has(path)
  return { world, member: a.page, client, closed }
}

const REFUSED = 'NoAuth: /tk/channels/room: this page needs the permissions read and write there.'

test('a client without permission for a channel can neither send nor receive, and gets an error', async () => {
  const { world, member, client, closed } = withClient()
  closed.add('/tk/channels/room')
  const [there, here] = [member.channel(), client.channel()]
  const [alsoThere, alsoHere] = [member.channel('open'), client.channel('open')]
  here.share('from the beginning')
  await world.time.advance(1500)
  there.postMessage('secret')
  alsoThere.postMessage('for all')
  alsoHere.postMessage('from a client')
  await world.time.advance(1500)
  expect([here.heard, here.others, there.heard, there.others, client.refused]).toEqual([[], [], [], [], [REFUSED]])
  expect(() => here.postMessage('again')).toThrow('/tk/channels/room')
  expect(() => here.share('again')).toThrow('/tk/channels/room')
  // Its other channel goes on.
  expect([messages(alsoHere.heard), messages(alsoThere.heard)]).toEqual([['for all'], ['from a client']])
})

test('a client that loses its permission is removed within seconds', async () => {
  const { world, member, client, closed } = withClient()
  const [there, here] = [member.channel(), client.channel()]
  await world.time.advance(1500)
  expect(there.others).toHaveLength(1)
  closed.add('/tk/channels/room')
  await world.time.advance(3000)
  there.postMessage('secret')
  await world.time.advance(100)
  expect([messages(here.heard), there.others, client.refused]).toEqual([[], [], [REFUSED]])
})

test('a replica that cannot check permissions, as that of a gateway, serves no client', async () => {
  const time = new VirtualTime()
  const host = new ChannelRelay(1 as ReplicaId, 1, time.platform(), null)
  const [here, there] = memoryLinkPair()
  const ended: string[] = []
  here.onclose = (reason) => ended.push(reason)
  host.serve(there, 900n as SessionId, true)
  await time.advance(10)
  expect(ended).toEqual(['nothing here knows what this page may do'])
})
