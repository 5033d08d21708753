import type { TaskReport } from '../../src/index.ts'
import { RUNS_ALONE } from '../fixtures/alone.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

const MODULE = '/test/browser/pages/mortal-handlers.ts'

/** Opens the keeper, and offers to do tasks in Web Workers. */
async function work(page: Page, ensemble: string, slots = 1): Promise<void> {
  await open(page, ensemble)
  await page.evaluate(
    async ([module, count]) => {
      await window.keeper.queue('q').worker(() => new Worker(module, { type: 'module' }), { slots: count })
    },
    [MODULE, slots] as const,
  )
}

const add = (page: Page, name: string, options = {}): Promise<string> =>
  page.evaluate(async ([task, how]) => (await window.keeper.queue('q').add(task, task, how)).id, [
    name,
    options,
  ] as const)

const report = (page: Page, id: string): Promise<TaskReport> =>
  page.evaluate((task) => window.keeper.queue('q').handle('work', task).report(), id)

const result = (page: Page, id: string): Promise<unknown> =>
  page.evaluate((task) => window.keeper.queue('q').handle('work', task).result({ timeout: 60_000 }), id)

test('after a deployment, tabs of the old release fail no task: newly opened tabs run them', async ({
  tabs,
  context,
  complaints,
}) => {
  const [before, since] = (await tabs(2)) as [Page, Page]
  await work(before, 'deployed', 4)
  // The server has the files of the new release only.
  await context.route(`**${MODULE}`, (route) => route.fulfill({ status: 404, body: 'gone' }))
  const ids = await Promise.all(Array.from({ length: 12 }, () => add(before, 'work')))
  await expect.poll(() => result(before, ids[0] as string)).toBe('work')
  await open(since, 'deployed')
  await since.evaluate(() => window.keeper.queue('q').worker({ work: (text) => text }, { slots: 2 }))
  expect(await Promise.all(ids.map((id) => result(since, id)))).toEqual(ids.map(() => 'work'))
  for (const id of ids) expect(await report(since, id)).toMatchObject({ state: 'done', fails: 0, crashes: 0 })
  complaints.length = 0
})

test('a Web Worker that closes itself, or that an earlier task has broken, fails no task @timed', async ({
  tabs,
  complaints,
}) => {
  const [page, other] = (await tabs(2)) as [Page, Page]
  await work(page, 'mortal')
  const closed = await add(page, 'close')
  await expect.poll(async () => (await report(page, closed)).state).toBe('waiting')
  expect(await report(page, closed)).toMatchObject({
    fails: 0,
    crashes: 0,
    reason: expect.stringContaining('closed itself'),
  })
  const left = await add(page, 'leave')
  const next = await add(page, 'work')
  expect(await result(page, left)).toBe('left')
  expect(await result(page, next)).toBe('work')
  expect(await report(page, next)).toMatchObject({ fails: 0, crashes: 0 })
  const hangs = await add(page, 'hang', { timeout: 500 })
  await expect.poll(async () => (await report(page, hangs)).state).toBe('failed')
  expect(await result(page, await add(page, 'work', { timeout: RUNS_ALONE ? 1000 : 30_000 }))).toBe('work')
  // Another tab can do what this one could not.
  await open(other, 'mortal')
  await other.evaluate(() => window.keeper.queue('q').worker({ close: () => 'closed' }))
  expect(await result(other, closed)).toBe('closed')
  complaints.length = 0
})
