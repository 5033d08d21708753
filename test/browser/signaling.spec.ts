import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspect, inspectAll, open, settled } from './in-page.ts'

const HOST = '127.0.0.1'
const secret = 'correct horse battery staple'

const serve = (youth = 0, port = 0) => SignalServer.start({ listen: { host: HOST, port }, founding: { youth } })
const urlOf = ({ address }: SignalServer) => `ws://${HOST}:${address.port}/`

/** Closes the pages, and ignores the browser's own messages about servers that are away. */
const part = async (pages: readonly Page[], complaints: string[]): Promise<void> => {
  for (const page of pages) await page.close()
  const others = complaints.filter((one) => !one.includes('WebSocket connection to'))
  complaints.splice(0, complaints.length, ...others)
}

test('pages of two browsers form one ensemble by a signaling server and a secret; then they do not need the server', {
  tag: ['@story', '@gate'],
}, async ({ browsers, complaints }) => {
  const server = await serve()
  const signaling = [urlOf(server)]
  const [a, b, c] = (await browsers(3)) as [Page, Page, Page]
  await Promise.all([a, b, c].map((page) => open(page, 'far', { signaling, secret })))
  await settled([a, b, c])
  expect(new Set((await inspectAll([a, b, c])).map(({ replica }) => replica)).size).toBe(3)
  await a.evaluate(() => window.keeper.create('/from-a', 'x').then(() => undefined))
  expect(await childrenOf(b, '/')).toContain('from-a')
  expect(server.health.granted).toBe(1)

  await server.close()
  await b.evaluate(() => window.keeper.create('/from-b', 'x').then(() => undefined))
  expect(await childrenOf(c, '/')).toContain('from-b')
  await settled([a, b, c])
  await part([a, b, c], complaints)
})

for (const [who, word] of [
  ['another secret', 'wrong horse'],
  ['no secret', null],
] as const)
  test(`${who} gets a typed error on both sides, and gets nothing else`, { tag: '@story' }, async ({
    browsers,
    complaints,
  }) => {
    const server = await serve()
    const signaling = [urlOf(server)]
    const [a, b] = (await browsers(2)) as [Page, Page]
    // This page is in the member's browser, where it could read the databases. It still joins no
    // ensemble.
    const c = await a.context().newPage()
    await c.goto(a.url())
    await c.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
    await open(a, 'guarded', { signaling, secret })
    const refusal = (page: Page) =>
      page.evaluate(
        ([servers, wrong]) =>
          window.tabkeeper.Keeper.open({ ensemble: 'guarded', signaling: servers, secret: wrong }).then(
            () => 'open',
            (error) => error.code,
          ),
        [signaling, word] as const,
      )
    expect(await refusal(b)).toBe('WrongSecret')
    await expect
      .poll(() => a.evaluate(() => window.notices.filter((one) => one.startsWith('WrongSecret'))))
      .toHaveLength(1)
    expect(await refusal(c)).toBe('WrongSecret')
    expect((await inspect(a)).links).toEqual([])
    await a.evaluate(() => window.keeper.create('/still-here').then(() => undefined))
    await part([a, b, c], complaints)
    await server.close()
  })

test('no page notices that the server died; a member introduces a newcomer; the server comes back and another joins by a link', async ({
  browsers,
  complaints,
}) => {
  const server = await serve()
  const options = { signaling: [urlOf(server)], secret }
  const [a, b, d] = (await browsers(3)) as [Page, Page, Page]
  await Promise.all([a, b].map((page) => open(page, 'known', options)))
  const { port } = server.address
  await server.close()
  await b.evaluate(() => window.keeper.create('/without', 'x').then(() => undefined))

  // Another tab of the first browser reaches the first tab by itself, and the other browser by an
  // introduction.
  const c = await a.context().newPage()
  await c.goto(a.url())
  await c.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(c, 'known', options)
  expect(await childrenOf(c, '/')).toContain('without')
  // No browser may have a majority while another one is there, so two browsers have one vote.
  await settled([a, b, c], 1)
  await expect.poll(async () => (await inspect(c)).links.filter(({ state }) => state === 'open').length).toBe(2)

  // The restarted server knows no ensembles and lets no page begin one yet. Members tell it what
  // exists, and answer the newcomer.
  const again = await serve(60_000, port)
  const link = await b.evaluate(() => window.keeper.invitation({ page: 'https://example.org/page' }))
  expect(link).toMatch(/^https:\/\/example\.org\/page#tabkeeper=tk1-/)
  await d.evaluate(async (text) => {
    window.keeper = await window.tabkeeper.Keeper.join(text)
  }, link)
  expect(await childrenOf(d, '/')).toContain('without')
  expect((await inspect(d)).replica).not.toBe((await inspect(a)).replica)
  await again.close()
  await part([a, b, c, d], complaints)
})

test('an empty ensemble yields when its creator returns; one with content does not', async ({
  browsers,
  complaints,
}) => {
  const server = await serve()
  const options = { signaling: [urlOf(server)], secret }
  const [a, b] = (await browsers(2)) as [Page, Page]
  await open(a, 'twice', { ...options, create: 'always' })
  await open(b, 'twice', { ...options, create: 'always' })
  for (const page of [a, b])
    await expect
      .poll(() => page.evaluate(() => window.notices.filter((one) => one.startsWith('EnsembleMismatch')).length))
      .toBe(1)
  await b.evaluate(() => window.keeper.create('/kept').then(() => undefined))
  await a.reload()
  await a.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(a, 'twice', options)
  expect(await childrenOf(a, '/')).toContain('kept')
  await b.reload()
  await b.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(b, 'twice', options)
  expect(await childrenOf(b, '/')).toContain('kept')
  await part([a, b], complaints)
  await server.close()
})

declare global {
  interface Window {
    /** The application's own way to pass messages: every page receives what another one posts. */
    post(text: string): Promise<void>
    hearPost(text: string): void
  }
}

test("an application's own signaling of three functions, which reads nothing, brings pages of two browsers together", async ({
  browsers,
  complaints,
}) => {
  const pages = (await browsers(3)) as [Page, Page, Page]
  const carried: string[] = []
  for (const page of pages)
    await page.exposeFunction('post', async (text: string) => {
      carried.push(text)
      for (const other of pages)
        if (other !== page) await other.evaluate((one) => window.hearPost?.(one), text).catch(() => undefined)
    })
  const openOwn = (page: Page, create: 'always' | 'auto' | 'never') =>
    page.evaluate(
      async ([word, how]) => {
        let hear: ((topic: string, signal: never) => void) | null = null
        let joined = ''
        window.hearPost = (text) => {
          const { topic, signal } = JSON.parse(text)
          hear?.(topic, signal as never)
        }
        window.notices = []
        window.keeper = await window.tabkeeper.Keeper.open({
          ensemble: 'own',
          secret: word,
          create: how,
          onNotice: ({ code, message }) => window.notices.push(`${code}: ${message}`),
          signaling: {
            async join(topic, onSignal) {
              joined = topic
              hear = (of, signal) => {
                if (of === topic) onSignal(signal)
              }
            },
            send: (signal) => void window.post(JSON.stringify({ topic: joined, signal })),
            leave: () => {
              hear = null
            },
          },
        })
      },
      [secret, create] as const,
    )
  const [a, b, c] = pages
  await openOwn(a, 'always')
  await Promise.all([openOwn(b, 'auto'), openOwn(c, 'never')])
  await settled(pages)
  await a.evaluate(() => window.keeper.create('/carried').then(() => undefined))
  for (const page of pages) expect(await childrenOf(page, '/')).toContain('carried')
  for (const page of pages) expect(await page.evaluate(() => window.notices)).toEqual([])
  const all = carried.join('\n')
  for (const readable of ['"own"', 'fingerprint', 'candidate', 'announce']) expect(all).not.toContain(readable)
  expect(carried.length).toBeGreaterThan(10)
  await part(pages, complaints)
})
