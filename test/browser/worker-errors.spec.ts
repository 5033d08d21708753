// The stack of an error in the replica's worker reaches the page.
import { expect, type Page, test } from './fixtures.ts'

declare global {
  interface Window {
    /** Starts the replica's worker after `sabotage` has run in its scope. */
    sabotaged(sabotage: string): Worker
    /** Returns the code of an error, and the stacks of its causes. */
    describe(error: unknown): { readonly code: string; readonly stacks: string }
  }
}

async function prepare(page: Page): Promise<void> {
  await page.evaluate(() => {
    const urlOf = (code: string): string => URL.createObjectURL(new Blob([code], { type: 'text/javascript' }))
    window.sabotaged = (sabotage) =>
      new Worker(urlOf(`import '${urlOf(sabotage)}'; import '${location.origin}/workers/replica.ts'`), {
        type: 'module',
      })
    window.describe = (error) => {
      const { code, cause } = error as { code: string; cause: unknown }
      let stacks = ''
      for (let next = cause; next instanceof Error; next = next.cause) stacks += `${next.stack}\n`
      return { code, stacks }
    }
  })
}

test('a call that fails in the worker rejects with the stack from there as its cause', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await prepare(page)
  const { stacks } = await page.evaluate(() => {
    const worker = (): Worker =>
      window.sabotaged("navigator.locks.request = function brokenRequest() { throw new TypeError('a bug') }")
    return window.tabkeeper.Keeper.open({ ensemble: 'app', worker }).then(window.describe, window.describe)
  })
  expect(stacks).toMatch(/TypeError: a bug\n\s+at .*brokenRequest.*\n\s+at .*workers\/replica\.ts:\d+/)
})

test('an uncaught error of the worker is the cause of the calls that fail afterwards', async ({ tabs, complaints }) => {
  const [page] = (await tabs(1)) as [Page]
  await prepare(page)
  const { code, stacks } = await page.evaluate(async () => {
    const worker = (): Worker =>
      window.sabotaged("new BroadcastChannel('crash').onmessage = function crashNow() { throw new TypeError('a bug') }")
    const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'app', worker })
    const noticed = new Promise((resolve) => keeper.addEventListener('notice', resolve))
    new BroadcastChannel('crash').postMessage(null)
    await noticed
    return keeper.inspect().then(window.describe, window.describe)
  })
  expect(code).toBe('WorkerFailed')
  expect(stacks).toMatch(/TypeError: a bug\n\s+at .*crashNow/)
  const others = complaints.filter((one) => !one.includes('a bug'))
  complaints.splice(0, complaints.length, ...others)
})
