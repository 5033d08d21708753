import { expect, test } from 'vitest'
import { heirElsewhere } from '../../../src/zab/leaving.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { link, linkAll, Tab, threeVoters } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

const serving = async ({ replica }: Tab): Promise<boolean> => (await replica.inspect()).serving
const leads = ({ replica }: Tab): boolean => replica.peer.role.kind === 'leading'

/** Closes the links of `gone`, and reports to the others that its page was closed. */
function cutOff(gone: Tab, others: readonly Tab[]): void {
  for (const tab of others) tab.replica.peerGone(gone.id, 'closed')
  for (const end of gone.links.splice(0)) end.close('its page is gone')
}

/** Linked tabs. Messages between them take `delay` milliseconds. */
async function linkedTabs(time: VirtualTime, count: number, delay = 0, voters: 3 | 5 = 3): Promise<Tab[]> {
  const tabs = Array.from({ length: count }, (_, at) => new Tab(time, at + 1, { voters }))
  await linkAll(tabs)
  for (const end of delay === 0 ? [] : tabs.flatMap(({ links }) => links)) {
    const send = end.send.bind(end)
    end.send = (frame) => void time.after(delay, () => send(frame))
  }
  return tabs
}

test.each([
  ['a follower', 3],
  ['the leader', 1],
])(
  'of three voters, the page of %s closes, and 10 s later that of the follower that is left: the last one is served',
  async (_, id) => {
    const { time, tabs } = await threeVoters()
    const left = tabs.filter((tab) => tab.id !== id)
    cutOff(tabs.find((tab) => tab.id === id) as Tab, left)
    await time.advance(10_000)
    const [leader, follower] = left.sort((a, b) => Number(leads(b)) - Number(leads(a))) as [Tab, Tab]
    cutOff(follower, [leader])
    await time.advance(20_000)
    expect(await serving(leader)).toBe(true)
  },
)

test('if the leader of three closes just after one follower went to sleep, the other continues alone', async () => {
  const { time, tabs } = await threeVoters()
  const [first, second, third] = tabs
  for (const end of third.links.splice(0)) end.close('its laptop sleeps')
  await time.advance(5000)
  expect(await serving(first)).toBe(true)
  await during(time, first.replica.close())
  await time.advance(10_000)
  expect(await serving(second)).toBe(true)
})

test('if a follower of three closes just after the other one went to sleep, the leader continues alone', async () => {
  const { time, tabs } = await threeVoters()
  const [first, second, third] = tabs
  for (const end of third.links.splice(0)) end.close('its laptop sleeps')
  await time.advance(5000)
  await during(time, second.replica.close())
  cutOff(second, [first])
  await time.advance(10_000)
  expect(await serving(first)).toBe(true)
})

test('if the only voter closes while the disk of a third tab, which is to get a vote, does not answer, the second tab inherits the vote', async () => {
  const time = new VirtualTime()
  const [first, second, third] = (await linkedTabs(time, 3)) as [Tab, Tab, Tab]
  // Less than `TIMES.steady`, so no other tab is to get a vote yet.
  await time.advance(700)
  const write = MemoryTxnLog.prototype.write
  MemoryTxnLog.prototype.write = function (changes, options) {
    return this.recover().replica === third.id ? new Promise(() => undefined) : write.call(this, changes, options)
  }
  try {
    await during(time, first.client().create('/a'))
    await time.advance(3000)
    const { role } = first.replica.peer
    expect(role.kind === 'leading' && role.voterChange?.voters).toEqual([1, 2, 3])
    await during(time, first.replica.close())
    await time.advance(20_000)
    expect(await serving(second)).toBe(true)
  } finally {
    MemoryTxnLog.prototype.write = write
  }
})

test.each([
  ['its change to an heir', 1],
  ['the change to three voters', 3],
])('if the creator closes just after it has proposed %s, over slow links, the others continue', async (_, count) => {
  const time = new VirtualTime()
  const [first, ...others] = (await linkedTabs(time, 3, 350)) as [Tab, Tab, Tab]
  await time.until(() => {
    const config = first.replica.peer.history.configs.at(-1)?.config
    return config?.oldVoters != null && config.voters.length === count
  })
  await during(time, first.replica.close())
  await time.advance(20_000)
  expect(await Promise.all(others.map(serving))).toEqual([true, true])
})

test.each([
  ['must', 'another browser', 'browser 2', 2],
  ['need not', 'the same browser', 'browser 1', null],
])('a page with the only vote %s wait for its goodbye if its heir is in %s', async (_, _where, browser, expected) => {
  const time = new VirtualTime()
  const tabs = [new Tab(time, 1), new Tab(time, 2, { browser })] as const
  await linkAll(tabs)
  const [{ replica }, heir] = tabs
  await time.until(() => replica.peer.openChange !== null)
  expect(heirElsewhere(replica.peer)).toBe(expected)
  for (const end of heir.links.splice(0)) end.close('gone')
  await time.advance(5000)
  expect(heirElsewhere(replica.peer)).toBe(null)
})

test.each(['follows', 'is still joining'])(
  'a page with the only vote must wait for its goodbye if its heir has just left, and a third browser %s',
  async (state) => {
    const time = new VirtualTime()
    const [holder, heir, third] = [1, 2, 3].map((id) => new Tab(time, id, { voters: 1 })) as [Tab, Tab, Tab]
    await link(holder, heir)
    await time.until(() => holder.replica.peer.openChange !== null)
    await link(holder, third)
    for (const end of third.links) {
      const send = end.send.bind(end)
      end.send = (frame) => void time.after(30, () => send(frame))
    }
    if (state === 'follows') await time.advance(2000)
    heir.replica.leave()
    await time.advance(1)
    // The page checks the link to this replica, so it must be the one that gets the goodbye.
    if (state === 'follows') expect(heirElsewhere(holder.replica.peer)).toBe(third.id)
    cutOff(heir, [holder])
    for (let ms = 0; ms < 500; ms += 5) {
      await time.advance(5)
      expect(heirElsewhere(holder.replica.peer), `after ${ms} ms`).toBe(third.id)
    }
  },
)

test('if the tab that is inheriting the only vote closes as well, the third one inherits it', async () => {
  const time = new VirtualTime()
  const [first, ...others] = (await linkedTabs(time, 3, 60)) as [Tab, Tab, Tab]
  // Less than `TIMES.steady`, so the first tab still has the only vote.
  await time.advance(700)
  const closed = [first.replica.close()]
  const inherits = ({ id, replica }: Tab): boolean => {
    const config = replica.peer.history.configs.at(-1)?.config
    return config?.oldVoters != null && config.voters[0] === id
  }
  await time.until(() => others.some(inherits))
  const [heir, last] = others.sort((a, b) => Number(inherits(b)) - Number(inherits(a))) as [Tab, Tab]
  closed.push(heir.replica.close())
  await during(time, Promise.all(closed))
  await time.advance(20_000)
  expect(await serving(last)).toBe(true)
})

const leaving = fc.record({ which: fc.nat(6), after: fc.integer({ min: 3000, max: 6000 }) })

test('pages close one after the other and never come back, and each time those that are left are served again', {
  tags: 'full',
}, async () => {
  await fc.assert(
    fc.property(
      fc.array(leaving, { minLength: 2, maxLength: 6 }),
      fc.constantFrom(3 as const, 5 as const),
      fc.constantFrom(0, 20, 60),
      fc.integer({ min: 1500, max: 5500 }),
      async (all, voters, delay, began) => {
        const time = new VirtualTime()
        const here = await linkedTabs(time, all.length + 1, delay, voters)
        await time.advance(began)
        for (const { which, after } of all) {
          await time.advance(after)
          const [gone] = here.splice(which % here.length, 1) as [Tab]
          await during(time, gone.replica.close())
          cutOff(gone, here)
          await time.advance(2500)
          for (let left = 40; !(await Promise.all(here.map(serving))).every(Boolean); left--) {
            expect(left).toBeGreaterThan(0)
            await time.advance(1000)
          }
        }
      },
    ),
    { numRuns: 40, seed: 7 },
  )
})
