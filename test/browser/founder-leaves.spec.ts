import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { start } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspect, open, settled } from './in-page.ts'

const HOST = '127.0.0.1'

interface Far {
  readonly options: { readonly signaling: string[]; readonly secret: string }
  readonly close: () => Promise<void>
}

async function signaling(): Promise<Far> {
  const server = await SignalServer.start({ listen: { host: HOST, port: 0 }, founding: { youth: 0 } })
  const options = { signaling: [`ws://${HOST}:${server.address.port}/`], secret: 'correct horse battery staple' }
  return { options, close: () => server.close() }
}

const create = (page: Page, path: string) => page.evaluate((at) => window.keeper.create(at).then(() => undefined), path)

/** The page with the only vote, and the page that is to get it, once that one follows. */
async function holderAndHeir(pages: readonly [Page, Page]): Promise<readonly [Page, Page]> {
  const leads = await settled(pages, 1)
  const [holder, heir] = leads === 0 ? pages : ([pages[1], pages[0]] as const)
  await expect.poll(async () => (await inspect(heir)).role, { intervals: [50] }).toBe('following')
  return [holder, heir]
}

const toLibrary = (page: Page) => page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })

/**
 * What a user does with the tab. Its result opens the page again in the same browser, without a
 * keeper.
 */
type Leave = (page: Page) => Promise<() => Promise<Page>>

const closed: Leave = async (page) => {
  const context = page.context()
  const url = page.url()
  await page.close()
  return async () => {
    const next = await context.newPage()
    await next.goto(url)
    return next
  }
}
const elsewhere: Leave = async (page) => {
  const url = page.url()
  await page.goto('about:blank')
  return async () => {
    await page.goto(url)
    return page
  }
}
const reloaded: Leave = async (page) => {
  await page.reload()
  return async () => page
}
const ROUNDS: readonly Leave[] = [closed, elsewhere, reloaded, closed, reloaded]

test('the only voter closes, navigates or reloads: the other browser keeps writing, both see it return @alone', async ({
  browsers,
}) => {
  const far = await signaling()
  let pages = (await browsers(2)) as [Page, Page]
  for (const page of pages) await open(page, 'left', far.options)
  const acknowledged: string[] = []
  for (const [round, leave] of ROUNDS.entries()) {
    const [holder, heir] = await holderAndHeir(pages)
    await create(holder, `/last-${round}`)
    const comeBack = await leave(holder)
    await create(heir, `/next-${round}`)
    // No timeout moves the only vote, so it was handed over.
    const { replica, voters } = await inspect(heir)
    expect(voters).toEqual([replica])
    acknowledged.push(`last-${round}`, `next-${round}`)
    const back = await comeBack()
    await toLibrary(back)
    await open(back, 'left', far.options)
    pages = [heir, back]
    for (const page of pages) expect(await childrenOf(page, '/')).toEqual(expect.arrayContaining(acknowledged))
  }
  for (const page of pages) await page.close()
  await far.close()
})

/**
 * When this page is left, the worker of the keeper that it opens next first works for `ms`
 * milliseconds, and only then reads what the page sends.
 */
const busyWhenLeft = (page: Page, ms: number) =>
  page.evaluate((busyFor) => {
    const Original = Worker
    window.Worker = class extends Original {
      constructor(script: string | URL, options?: WorkerOptions) {
        const url = new URL(script, location.href).href
        const text = `
          import ${JSON.stringify(url)}
          addEventListener('message', ({ data }) => {
            const began = performance.now()
            while (performance.now() - began < data.busyFor);
          })`
        super(URL.createObjectURL(new Blob([text], { type: 'text/javascript' })), options)
        if (url.includes('replica'))
          addEventListener('pagehide', () => this.postMessage({ busyFor }), { capture: true })
      }
    }
  }, ms)

test("the only vote is handed over on leaving even if the page's worker is busy @alone", async ({ browsers }) => {
  const far = await signaling()
  let pages = (await browsers(2)) as [Page, Page]
  const join = async (page: Page) => {
    await busyWhenLeft(page, 40)
    await open(page, 'busy', far.options)
  }
  for (const page of pages) await join(page)
  for (const [round, leave] of [closed, elsewhere, reloaded, closed, reloaded].entries()) {
    const [holder, heir] = await holderAndHeir(pages)
    const comeBack = await leave(holder)
    await create(heir, `/after-${round}`)
    const back = await comeBack()
    await toLibrary(back)
    await join(back)
    pages = [heir, back]
  }
  for (const page of pages) await page.close()
  await far.close()
})

test('the browser with the only vote is killed: the other one reports the cause, and resumes when it is back', async ({
  browsers,
  crash,
}) => {
  const far = await signaling()
  const pages = (await browsers(2)) as [Page, Page]
  for (const page of pages) await open(page, 'killed', far.options)
  const [holder, heir] = await holderAndHeir(pages)
  const context = holder.context()
  const url = holder.url()
  await crash(holder)
  await expect
    .poll(() => heir.evaluate(() => window.notices), { intervals: [200] })
    .toContainEqual(
      expect.stringMatching(/^NoQuorum: The only vote is in another browser, which went away without closing/),
    )
  const back = await context.newPage()
  await back.goto(url)
  await toLibrary(back)
  await open(back, 'killed', far.options)
  await create(heir, '/again')
  expect(await childrenOf(back, '/')).toContain('again')
  for (const page of [heir, back]) await page.close()
  await far.close()
})

test('a page that returns while its successor is offline reports which replica it awaits, and reads locally', async ({
  browsers,
}) => {
  const far = await signaling()
  const pages = (await browsers(2)) as [Page, Page]
  for (const page of pages) await open(page, 'my-app', far.options)
  const [holder, heir] = await holderAndHeir(pages)
  await holder.evaluate(() => window.keeper.create('/document', 'as it was').then(() => undefined))
  const returns = await closed(holder)
  await heir.evaluate(() => window.keeper.setData('/document', 'changed').then(() => undefined))
  const { replica } = await inspect(heir)
  const comesLater = await closed(heir)

  const back = await returns()
  await toLibrary(back)
  const [example = ''] = blocksOf('test/browser/founder-leaves.spec.ts', 'docs/reference/devices.md', 1)
  const program = example.replace('wss://signal.example.org', far.options.signaling[0] ?? '')
  await start(back, `${program}\n window.keeper = keeper`)
  const printed = expect.poll(() => back.evaluate(() => window.printed), { intervals: [200] })
  await printed.toContainEqual('as it was')
  await printed.toContainEqual(expect.stringContaining(`NoQuorum This page waits for replica ${replica}: `))

  const last = await comesLater()
  await toLibrary(last)
  await open(last, 'my-app', far.options)
  const now = await back.evaluate(async () => {
    await window.programEnded
    await window.keeper.sync('/document')
    return new TextDecoder().decode((await window.keeper.getData('/document')).data ?? undefined)
  })
  expect(now).toBe('changed')
  for (const page of [back, last]) await page.close()
  await far.close()
})
