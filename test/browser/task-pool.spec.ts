import type { TaskWorker } from '../../src/index.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

test('tabs that ask for the cores share them, and pass them on when they pause or crash', async ({ tabs, crash }) => {
  const pages = (await tabs(3)) as [Page, Page, Page]
  const join = async (page: Page): Promise<void> => {
    await open(page, 'cores')
    await page.evaluate(async () => {
      Object.defineProperty(navigator, 'hardwareConcurrency', { value: 8 })
      window.kept = await window.keeper.queue('q').worker({ work: () => 1 }, { slots: 'cores' })
    })
  }
  const slotsOf = (some: readonly Page[]) => async (): Promise<number[]> =>
    (await Promise.all(some.map((page) => page.evaluate(() => (window.kept as TaskWorker).slots)))).sort()
  const [a, b, c] = pages
  await join(a)
  await expect.poll(slotsOf([a])).toEqual([8])
  await join(b)
  await join(c)
  await expect.poll(slotsOf(pages)).toEqual([2, 3, 3])
  await b.evaluate(() => (window.kept as TaskWorker).pause())
  await expect.poll(slotsOf(pages)).toEqual([0, 4, 4])
  await expect.poll(() => a.evaluate(async () => (await window.keeper.queue('q').stats()).slots)).toBe(8)
  await crash(c)
  await expect.poll(slotsOf([a, b])).toEqual([0, 8])
  await b.evaluate(() => (window.kept as TaskWorker).resume())
  await expect.poll(slotsOf([a, b])).toEqual([4, 4])
})

test('handlers that compute in the page run once each, also if one blocks it for seconds', async ({ tabs }) => {
  const pages = (await tabs(2)) as [Page, Page]
  for (const page of pages) {
    await open(page, 'blocking')
    await page.evaluate(async () => {
      const runs: string[] = []
      window.kept = runs
      await window.keeper.queue('q').worker({
        spin(ms: number, { id, attempt, token }) {
          // The start of a prefetched lease has raised its version.
          runs.push(`${id} ${attempt} ${token.version > 0 ? 'prefetched' : 'ordinary'}`)
          for (const end = performance.now() + ms; performance.now() < end;);
        },
      })
    })
  }
  await pages[0].evaluate(async () => {
    const items = Array.from({ length: 200 }, (_, i) => ({ name: 'spin', input: i === 150 ? 2500 : 2 }))
    await (await window.keeper.queue('q').addAll(items)).result({ timeout: 60_000 })
  })
  const runs = (await Promise.all(pages.map((page) => page.evaluate(() => window.kept as string[])))).flat()
  expect(runs).toHaveLength(200)
  expect(new Set(runs.map((run) => run.slice(run.indexOf(' ') + 1)))).toEqual(new Set(['0 prefetched', '0 ordinary']))
})
