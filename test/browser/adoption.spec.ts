import { RUNS_ALONE } from '../fixtures/alone.ts'
import { expect, test } from './fixtures.ts'
import { childrenOf, inspect, inspectAll, open, settled } from './in-page.ts'

test('the browser quits with all its voters; reopening one tab is enough to continue', {
  tag: ['@story', '@timed', '@gate'],
}, async ({ profile }) => {
  const pages = await profile.tabs(3)
  await Promise.all(pages.map((page) => open(page, 'orphans')))
  await settled(pages)
  const before = await inspectAll(pages)
  await pages[1]?.evaluate(async () => {
    await window.keeper.create('/kept')
    await Promise.all(Array.from({ length: 100 }, (_, n) => window.keeper.create(`/kept/${1000 + n}`)))
    await window.keeper.create('/mortal', null, { mode: 'ephemeral' })
  })
  await profile.restart()

  // For all that this tab can know, two of three voters are gone for good. Their logs are in this
  // browser, and no tab holds them.
  const [alone] = await profile.tabs(1)
  if (alone === undefined) throw new Error('no tab')
  const took = await open(alone, 'orphans')
  if (RUNS_ALONE) expect(took).toBeLessThan(10_000)
  expect(await childrenOf(alone, '/kept')).toEqual(Array.from({ length: 100 }, (_, n) => String(1000 + n)))
  await alone.evaluate(() => window.keeper.create('/after').then(() => undefined))

  // The dead tabs lose their votes, the ephemeral node of their session is deleted, and this tab
  // decides alone.
  const own = (await inspect(alone)).replica
  expect(before.map(({ replica }) => replica)).toContain(own)
  await expect.poll(async () => (await inspect(alone)).voters).toEqual([own])
  await expect.poll(() => alone.evaluate(() => window.keeper.exists('/mortal'))).toBeNull()

  // New tabs join and get votes as usual.
  const more = [alone, ...(await profile.tabs(2))]
  await Promise.all(more.slice(1).map((page) => open(page, 'orphans')))
  await settled(more)
  for (const page of more) expect(await childrenOf(page, '/')).toContain('after')
})

test('tabs are closed and opened again one by one, each awaited: nothing waits for a tab that is not there', async ({
  tabs,
}) => {
  const pages = await tabs(3)
  await Promise.all(pages.map((page) => open(page, 'one-by-one')))
  await settled(pages)
  await pages[2]?.evaluate(async () => {
    await window.keeper.create('/kept')
    await Promise.all(Array.from({ length: 50 }, (_, n) => window.keeper.create(`/kept/${100 + n}`)))
  })
  for (const page of pages) await page.close()
  const expected = Array.from({ length: 50 }, (_, n) => String(100 + n))
  const again = []
  for (let i = 0; i < 3; i++) {
    const [page] = await tabs(1)
    if (page === undefined) throw new Error('no tab')
    await open(page, 'one-by-one')
    expect(await childrenOf(page, '/kept')).toEqual(expected)
    again.push(page)
  }
  await settled(again)
})
