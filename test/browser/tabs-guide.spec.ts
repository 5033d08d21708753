import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { WebSocketServer } from 'ws'
import { blocksOf } from '../fixtures/documents.ts'
import { run, start, withoutTypes } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

const [TOKEN = '', CONNECTION = '', PAGES = '', HOT = ''] = blocksOf(
  'test/browser/tabs-guide.spec.ts',
  'docs/guides/tabs.md',
  4,
)

test('tabs without WebRTC renew a token once, while another one closes', async ({ context, tabs }) => {
  await context.addInitScript('delete window.RTCPeerConnection')
  const [idle, ...pages] = (await tabs(3)) as [Page, Page, Page]
  await open(idle, 'app')
  await idle.evaluate(async () => {
    await window.keeper.create('/large', new Uint8Array(900_000))
    await window.keeper.cell('tokens').set({ access: 'old', refresh: 'first', expiresAt: 0 })
  })
  const sent: (string | null)[] = []
  const closed = new Promise((resolve) => idle.once('close', resolve))
  await context.route('**/refresh', async (route) => {
    sent.push(route.request().postData())
    await closed
    await route.fulfill({ json: { access: 'new', refresh: 'second', expiresAt: Date.now() + 3_600_000 } })
  })
  const printed = Promise.all(pages.map((page) => run(page, withoutTypes(TOKEN))))
  await expect.poll(() => idle.evaluate(async () => (await window.keeper.locks.query('tokens')).pending.length)).toBe(1)
  await idle.close()
  expect(await printed).toEqual([['new'], ['new']])
  expect(sent).toEqual(['first'])
})

test('one tab owns the connection, another takes it over, and reconnects with a warning', async ({ tabs }) => {
  const feed = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(feed, 'listening')
  let connections = 0
  feed.on('connection', (socket) => socket.send(`price ${++connections}`))
  const program = withoutTypes(CONNECTION).replace(
    'wss://example.com',
    `ws://127.0.0.1:${(feed.address() as AddressInfo).port}`,
  )
  const shows = (page: Page, text: string) => expect.poll(() => page.evaluate(() => window.printed)).toContain(text)
  const [first, second] = (await tabs(2)) as [Page, Page]
  try {
    for (const page of [first, second]) {
      await start(page, program)
      await shows(page, 'price 1')
    }
    expect(feed.clients.size).toBe(1)
    await first.close()
    await shows(second, 'price 2')
    const warned = second.waitForEvent('console', (message) => message.text().includes('The price feed has closed'))
    for (const socket of feed.clients) socket.close()
    await warned
    await shows(second, 'price 3')
  } finally {
    await second.close()
    feed.close()
  }
})

test('each page of a site counts its view', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  expect(await run(page, PAGES)).toEqual(['1'])
  await page.goto(`${page.url()}?next`)
  await page.waitForFunction(() => 'tabkeeper' in window)
  expect(await run(page, PAGES)).toEqual(['2'])
})

test('after its module is disposed of and run again, only the new handler runs tasks', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await page.evaluate('window.hot = { accept() {}, dispose(callback) { this.disposer = callback } }')
  const program = HOT.replaceAll('import.meta.hot', 'window.hot')
  await run(page, program)
  await page.evaluate('hot.disposer()')
  const greet = `await Promise.all([1, 2, 3, 4].map(async () =>
    console.log(await (await keeper.queue('greetings').add('greet', 'Ann')).result())))`
  expect(await run(page, program.replace('Hello', 'Welcome') + greet)).toEqual(Array(4).fill('Welcome, Ann'))
})
