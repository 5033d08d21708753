import { expect, test } from 'vitest'
import { heirElsewhere } from '../../../src/zab/leaving.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { link, linkAll, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

const text = (data: Uint8Array | null): string => new TextDecoder().decode(data ?? undefined)
const serving = async ({ replica }: Tab): Promise<boolean> => (await replica.inspect()).serving

/** One linked tab for each of these browsers. */
async function linkedTabs(time: VirtualTime, browsers: readonly string[], more: object = {}): Promise<Tab[]> {
  const tabs = browsers.map((browser, at) => new Tab(time, at + 1, { browser, ...more }))
  await linkAll(tabs)
  return tabs
}

/**
 * The pages are closed at the same moment. They do not wait for answers, and their processes end 20
 * ms later.
 */
async function closePages(time: VirtualTime, gone: readonly Tab[], others: readonly Tab[]): Promise<void> {
  for (const tab of gone) tab.replica.leave()
  await time.advance(20)
  for (const tab of gone) {
    for (const end of tab.links.splice(0)) end.close('its page is gone')
    for (const other of others) other.replica.peerGone(tab.id, 'closed')
    void tab.replica.close()
  }
}

test('when the page with the only vote is closed, a page in another browser is served, and has every acknowledged write', async () => {
  const time = new VirtualTime()
  const [first, second] = (await linkedTabs(time, ['a', 'b'])) as [Tab, Tab]
  await time.advance(1000)
  const client = first.client()
  await during(time, client.create('/kept', 'x'))
  await closePages(time, [first], [second])
  await time.advance(1000)
  expect(await serving(second)).toBe(true)
  expect(text((await during(time, second.client().getData('/kept'))).data)).toBe('x')
  expect((await second.replica.inspect()).voters).toEqual([2])
})

test('a page that returns while the new owner of its vote is away names that replica, then both resume', async () => {
  const time = new VirtualTime()
  const [first, second] = (await linkedTabs(time, ['a', 'b'])) as [Tab, Tab]
  await time.advance(1000)
  await closePages(time, [first], [second])
  await time.advance(1000)
  await closePages(time, [second], [])
  first.reopen()
  await time.advance(8000)
  expect(await serving(first)).toBe(false)
  expect(first.notices).toEqual([expect.stringMatching(/^NoQuorum: This page waits for replica 2: /)])
  second.reopen()
  await link(first, second)
  await time.advance(3000)
  expect(await Promise.all([first, second].map(serving))).toEqual([true, true])
})

test('if the page that would have inherited the vote is closed first, the page that has it needs no other after a reload', async () => {
  const time = new VirtualTime()
  const [first, second] = (await linkedTabs(time, ['a', 'b'])) as [Tab, Tab]
  await time.advance(1000)
  await closePages(time, [second], [first])
  await time.advance(1000)
  await closePages(time, [first], [])
  first.reopen()
  await time.advance(1000)
  expect(await serving(first)).toBe(true)
})

test('with keepVote a page that has the only vote keeps it when it is closed', async () => {
  const time = new VirtualTime()
  const [first, second] = (await linkedTabs(time, ['a', 'b'], { keepVote: true })) as [Tab, Tab]
  await time.advance(1000)
  // So the page has nothing to wait for.
  expect(heirElsewhere(first.replica.peer)).toBe(null)
  await closePages(time, [first], [second])
  await time.advance(8000)
  expect(await serving(second)).toBe(false)
  expect(second.notices).toEqual([expect.stringMatching(/^NoQuorum: The only vote is in another browser, /)])
  first.reopen()
  await time.advance(1000)
  expect(await serving(first)).toBe(true)
})

test('with keepVote the vote of a dead tab goes to a page of its browser, even if one of another browser has been there for longer', async () => {
  const time = new VirtualTime()
  const adopted = new Tab(time, 1, { browser: 'a', adopted: true, keepVote: true })
  const elsewhere = new Tab(time, 2, { browser: 'b' })
  await link(adopted, elsewhere)
  await time.advance(4000)
  expect((await adopted.replica.inspect()).voters).toEqual([1])
  const here = new Tab(time, 3, { browser: 'a' })
  await link(adopted, here)
  await link(elsewhere, here)
  await time.advance(4000)
  expect((await here.replica.inspect()).voters).toEqual([3])
})

test.each([
  [1, 2, 3],
  [1, 3, 2],
  [2, 1, 3],
  [2, 3, 1],
  [3, 1, 2],
  [3, 2, 1],
])('of three browsers that are closed 110 ms apart, %i, %i, %i, the last one opens alone', async (...order) => {
  const time = new VirtualTime()
  const tabs = await linkedTabs(time, ['a', 'b', 'c'])
  for (const end of tabs.flatMap(({ links }) => links)) {
    const send = end.send.bind(end)
    end.send = (frame) => void time.after(20, () => send(frame))
  }
  await time.advance(4000)
  expect((await (tabs[0] as Tab).replica.inspect()).voters).toHaveLength(3)
  for (const id of order) {
    const gone = tabs[id - 1] as Tab
    const lives = heirElsewhere(gone.replica.peer) === null ? 20 : 100
    gone.replica.leave()
    for (const other of tabs) if (other !== gone) other.replica.peerGone(gone.id, 'closed')
    await time.advance(lives)
    for (const end of gone.links.splice(0)) end.close('its page is gone')
    void gone.replica.close()
    await time.advance(110 - lives)
  }
  const last = tabs[(order[2] as number) - 1] as Tab
  last.reopen()
  await time.advance(1000)
  expect(await serving(last)).toBe(true)
})

/**
 * Which of the remaining pages is closed, and whether all tabs of its browser are closed with it.
 */
const closing = fc.record({
  which: fc.nat(6),
  whole: fc.boolean(),
  after: fc.integer({ min: 2500, max: 6000 }),
})

test('pages and whole browsers are closed one after the other, and the remaining pages never wait for them', {
  tags: 'full',
}, async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.constantFrom('a', 'b', 'c'), { minLength: 2, maxLength: 6 }),
      fc.array(closing, { minLength: 1, maxLength: 5 }),
      fc.constantFrom(1 as const, 3 as const, 5 as const),
      async (browsers, closings, voters) => {
        const time = new VirtualTime()
        const here = await linkedTabs(time, browsers, { voters })
        for (const { which, whole, after } of closings) {
          await time.advance(after)
          const { browser } = here[which % here.length] as Tab
          const gone = here.filter((tab, at) => (whole ? tab.browser === browser : at === which % here.length))
          if (gone.length === here.length) return
          for (const tab of gone) here.splice(here.indexOf(tab), 1)
          await closePages(time, gone, here)
          await time.advance(2000)
          expect(await Promise.all(here.map(serving))).toEqual(here.map(() => true))
        }
      },
    ),
    { numRuns: 60, seed: 11 },
  )
})
