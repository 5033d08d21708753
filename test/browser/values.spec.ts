import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'
import { SECRET as secret } from './secret.ts'

const HOST = '127.0.0.1'
const VALUE = { at: new Date(5), list: [Number.NaN, Infinity, -Infinity, '#NaN'] }
const INPUTS = Array.from({ length: 60 }, (_, time) => new Date(time))

const store = (page: Page) =>
  page.evaluate(
    async ([value, inputs]) => {
      await window.keeper.cell('c').set(value)
      const job = await window.keeper.queue('q').map('echo', inputs, { id: 'j', shared: value, meta: value })
      await job.result()
    },
    [VALUE, INPUTS] as const,
  )

async function expectStored(page: Page): Promise<void> {
  const found = await page.evaluate(async () => {
    await window.keeper.sync()
    const job = await window.keeper.queue('q').job('j')
    return { cell: (await window.keeper.cell('c').get())?.value, meta: job?.meta, results: await job?.result() }
  })
  expect(found).toEqual({ cell: VALUE, meta: VALUE, results: INPUTS.map((input) => [input, VALUE]) })
}

const work = (page: Page) =>
  page.evaluate(async () => {
    await window.keeper.queue('q').worker(new URL('/test/browser/pages/echo-handlers.ts', location.href), { slots: 1 })
  })

test('Dates and non-finite numbers survive a Web Worker and a reload, and deep nesting is refused', async ({
  tabs,
}) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'values')
  await work(page)
  await store(page)
  const outcomes = await page.evaluate(async () => {
    const nested = (levels: number): unknown => JSON.parse(`${'['.repeat(levels)}${']'.repeat(levels)}`)
    const echo = async (input: unknown): Promise<unknown> =>
      (await window.keeper.queue('q').add('echo', input)).result()
    return [JSON.stringify(await echo(nested(500))).length, await echo(nested(3000)).catch(({ message }) => message)]
  })
  expect(outcomes).toEqual([1007, expect.stringMatching(/^input is nested too deeply/)])
  await page.reload()
  await open(page, 'values')
  await expectStored(page)
})

test('a thin client sends and reads Dates and non-finite numbers', async ({ browsers }) => {
  const server = await SignalServer.start({ listen: { host: HOST, port: 0 }, founding: { youth: 0 } })
  const [member, thin] = (await browsers(2)) as [Page, Page]
  await open(member, 'values', { signaling: [`ws://${HOST}:${server.address.port}/`], secret })
  await work(member)
  const link = await member.evaluate(() => window.keeper.invitation({ role: 'client', page: 'https://example.org/' }))
  await thin.evaluate(async (text) => {
    window.keeper = await window.tabkeeper.Keeper.join(text)
  }, link)
  await store(thin)
  for (const page of [thin, member]) await expectStored(page)
  for (const page of [thin, member]) await page.close()
  await server.close()
})
