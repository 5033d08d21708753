import type { TaskType } from '../../src/index.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

test('after the only tab reloads, everything that its previous session held is released immediately', async ({
  tabs,
}) => {
  const [page] = await tabs(1)
  if (page === undefined) throw new Error('no page')
  // The timeout is far longer than the test, so nothing here ends by it.
  const sessionTimeout = 600_000
  await open(page, 'alone', { sessionTimeout })
  await page.evaluate(async () => {
    await window.keeper.create('/mortal', null, { mode: 'ephemeral' })
    await window.keeper.membership('room').join('Ann', { id: 'ann' })
    const held = new Promise<void>((resolve) => {
      window.keeper.locks.request('one', () => {
        resolve()
        return new Promise(() => undefined)
      })
    })
    await held
  })
  await page.reload()
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(page, 'alone', { sessionTimeout })
  const found = await page.evaluate(async () => {
    const { keeper } = window
    const mortal = await keeper.exists('/mortal')
    const isFree = await keeper.locks.request('one', { ifAvailable: true }, (lock) => lock !== null)
    await keeper.membership('room').join('Ann', { id: 'ann' })
    return { mortal, isFree }
  })
  expect(found).toEqual({ mortal: null, isFree: true })
})

test('a task whose tab is reloaded goes back to the queue without cost; a crash of the tab still counts', {
  tag: '@gate',
}, async ({ tabs, crash }) => {
  /**
   * Opens the keeper with a worker that never ends a task. Gives the task's report once its run of
   * this number has begun.
   */
  const works = (page: Page, attempt: number) =>
    open(page, 'at work', { sessionTimeout: 600_000 }).then(() =>
      page.evaluate(async (expected) => {
        const queue = window.keeper.queue<{ readonly encode: TaskType<number, void> }>('long')
        await queue.worker({ encode: () => new Promise(() => undefined) })
        if (expected === 0) await queue.add('encode', 1, { id: 'film' })
        for (;;) {
          const { state, attempt: current, crashes } = await queue.handle('encode', 'film').report()
          if (state === 'running' && current >= expected) return { attempt: current, crashes }
          await new Promise((resolve) => setTimeout(resolve, 50))
        }
      }, attempt),
    )
  const [page] = await tabs(1)
  if (page === undefined) throw new Error('no page')
  expect(await works(page, 0)).toEqual({ attempt: 0, crashes: 0 })
  await page.reload()
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  expect(await works(page, 1)).toEqual({ attempt: 1, crashes: 0 })
  await crash(page)
  const [next] = await tabs(1)
  if (next === undefined) throw new Error('no page')
  expect(await works(next, 2)).toEqual({ attempt: 2, crashes: 1 })
})
