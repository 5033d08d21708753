import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { EnsembleId } from '../../src/base/ids.ts'
import { writeInvitation } from '../../src/keeper/joining/invitation-text.ts'
import { expect, type Page, test } from './fixtures.ts'

test('a page joins by a link that an email has mangled, and calls the inviting page', {
  tag: ['@story', '@gate'],
}, async ({ tabs }) => {
  const [a, b] = (await tabs(2)) as [Page, Page]
  const link = await a.evaluate(async () => {
    const keeper = await window.tabkeeper.Keeper.openGroup({ name: 'shop', onInvitation: () => false })
    const till = {
      total: 1,
      add(price: number): number {
        if (price < 0) throw Object.assign(new Error('negative'), { code: 'PRICE' })
        return this.total + price
      },
    }
    await keeper.services.offer('till', till)
    return keeper.invitation({ page: location.href })
  })
  const answers = await b.evaluate(
    async (text) => {
      const till = await (await window.tabkeeper.Keeper.join(text)).services.get<{ add(price: number): number }>('till')
      return [await till.add(2), await till.add(-1).catch(({ code }) => code)]
    },
    `Come: <${link.replace('=', '%3D')}>.`,
  )
  expect(answers).toEqual([3, 'PRICE'])
})

test('offline, the first channel and the first queue work', async ({ tabs, context }) => {
  const [page] = (await tabs(1)) as [Page]
  await page.evaluate(async () => {
    window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'train' })
  })
  await page.waitForFunction(() => {
    const loaded = performance.getEntriesByType('resource') as PerformanceResourceTiming[]
    const isQuiet = loaded.every(({ responseEnd }) => performance.now() - responseEnd > 1500)
    return (
      isQuiet && ['queue-chunk', 'channels-chunk'].every((chunk) => loaded.some(({ name }) => name.includes(chunk)))
    )
  })
  await context.setOffline(true)
  const seen = await page.evaluate(async () => {
    const channel = window.keeper.channel('chat')
    await new Promise((resolve) => channel.addEventListener('state', resolve))
    return [channel.state, await (await window.keeper.queue('q').add('x', 1)).state()]
  })
  expect(seen).toEqual(['open', 'waiting'])
})

test('behind a filter that redirects WebSockets, an invited page names the signaling server', async ({
  tabs,
  complaints,
}) => {
  const filter = createServer((_, response) => response.writeHead(302, { location: '/blocked' }).end())
  await new Promise<void>((resolve) => filter.listen(0, '127.0.0.1', resolve))
  const url = `ws://127.0.0.1:${(filter.address() as AddressInfo).port}/`
  const id = '0123456789abcdef0123456789abcdef' as EnsembleId
  const link = writeInvitation({ ensemble: 'school', id, role: 'member', secret: new Uint8Array(32), signaling: [url] })
  const [page] = (await tabs(1)) as [Page]
  const notice = await page.evaluate(
    (text) => new Promise((onNotice, reject) => window.tabkeeper.Keeper.join(text, { onNotice }).catch(reject)),
    link,
  )
  expect(notice).toMatchObject({ message: expect.stringContaining(`signaling server ${url} cannot be reached`) })
  await page.close()
  filter.close()
  // The browser itself reports each refused WebSocket.
  complaints.length = 0
})
