import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, open } from './in-page.ts'

test('a page whose main thread hangs for longer than its session timeout keeps its session', async ({ tabs }) => {
  const [hanging, other] = (await tabs(2)) as [Page, Page]
  await open(hanging, 'hangs', { sessionTimeout: 2000 })
  await open(other, 'hangs')
  await hanging.evaluate(async () => {
    await window.keeper.create('/held', null)
    await window.keeper.create('/held/here', null, { mode: 'ephemeral' })
  })
  const hung = hanging.evaluate(() => {
    for (const until = performance.now() + 7000; performance.now() < until;);
    return window.keeper.state
  })
  for (let i = 0; i < 5; i++) {
    await new Promise((resolve) => setTimeout(resolve, 1000))
    expect(await childrenOf(other, '/held')).toEqual(['here'])
  }
  expect(await hung).toBe('connected')
  expect(await childrenOf(other, '/held')).toEqual(['here'])
})
