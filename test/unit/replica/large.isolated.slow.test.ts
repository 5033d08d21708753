// @module-tag full
import { expect, test } from 'vitest'
import { link, Tab, threeVoters } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

const MB = 1_000_000

/** Opens the links that are missing, as pages do. */
async function relink(tabs: readonly Tab[]): Promise<void> {
  const linked = (a: Tab, b: Tab): boolean => a.replica.peer.links.has(b.id)
  for (const [i, a] of tabs.entries())
    for (const b of tabs.slice(i + 1)) if (!linked(a, b) || !linked(b, a)) await link(a, b)
}

test('a tab can join when more was written than a link may buffer', async () => {
  const time = new VirtualTime()
  const first = new Tab(time, 1)
  const client = first.client()
  // `LIMITS.linkQueueBytesMax` is 64 MiB.
  for (let i = 0; i < 75; i++) await during(time, client.create(`/n${i}`, new Uint8Array(MB)))
  const second = new Tab(time, 2)
  await link(first, second)
  await time.until(() => second.replica.peer.delivered === first.replica.peer.delivered)
  expect(first.replica.peer.links.size).toBe(1)
})

test.each([
  ['leader', 80],
  ['follower', 40],
] as const)('the page of a %s writes %i MB in one turn, and no link or leader is lost', async (role, count) => {
  const { time, tabs } = await threeVoters()
  const client = tabs[role === 'leader' ? 0 : 1].client()
  let written = 0
  for (let i = 0; i < count; i++) client.create(`/f${i}`, new Uint8Array(MB)).then(() => written++)
  for (let left = 100; written < count && left > 0; left--) {
    await time.advance(100)
    await relink(tabs)
  }
  expect(written).toBe(count)
  expect(tabs[0].replica.peer.role.kind).toBe('leading')
  expect(tabs.flatMap(({ notices }) => notices)).toEqual([])
})

test('a session can end that owns more paths than one message can carry', async () => {
  const { time, tabs } = await threeVoters()
  const [owner, other] = [tabs[0].client(), tabs[1].client()]
  await during(time, owner.create('/a'))
  const name = 'x'.repeat(2000)
  const create = (i: number) => owner.create(`/a/${i}${name}`, null, { mode: 'ephemeral' })
  for (let i = 0; i < 4500; i += 500)
    await during(time, Promise.all(Array.from({ length: 500 }, (_, at) => create(i + at))))
  await during(time, owner.close())
  await during(time, other.sync())
  expect((await during(time, other.getChildren('/a'))).children).toEqual([])
  expect(tabs.flatMap(({ notices }) => notices)).toEqual([])
})

test('a write after a sync is sent as soon as the sync is answered, not at the next tick', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const client = tab.client()
  await during(time, client.create('/a'))
  let written = 0
  await Promise.race([
    Promise.all([client.sync('/a'), client.setData('/a', 'x')]).then(() => written++),
    // No time passes, so there is no tick.
    time.advance(0),
  ])
  expect(written).toBe(1)
})
