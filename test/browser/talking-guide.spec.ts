import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { start } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open, settled } from './in-page.ts'
import { SECRET } from './secret.ts'

const [room = '', cursors = '', offer = '', call = ''] = blocksOf(
  'test/browser/talking-guide.spec.ts',
  'docs/reference/channels.md',
  4,
)

const printed = (page: Page) => page.evaluate(() => window.printed)

test('the examples of the talking guide work between three browsers, of which one closes and one crashes', {
  tag: '@story',
}, async ({ browsers, crash, complaints }) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const signaling = [`ws://127.0.0.1:${server.address.port}/`]
  const [a, b, c] = (await browsers(3)) as [Page, Page, Page]
  for (const page of [a, b, c]) await open(page, 'guide', { signaling, secret: SECRET })
  await settled([a, b, c])

  await start(a, room)
  // Once the first page has welcomed a silent one, its greeting is too old to reach the second.
  await c.evaluate(
    () =>
      new Promise<void>((resolve) => {
        window.keeper.channel('room').onmessage = ({ data }) => data === 'welcome' && resolve()
      }),
  )
  await start(b, room)
  // Each page welcomes the other one.
  await expect.poll(async () => (await printed(a)).sort()).toEqual(['hello', 'welcome'])
  await expect.poll(() => printed(b)).toEqual(['welcome'])

  for (const page of [a, b, c]) await start(page, cursors)
  await a.mouse.move(10, 20)
  await b.mouse.move(30, 40)
  await expect.poll(async () => (await c.title()).split(' and ').sort()).toEqual(['10, 20', '30, 40'])

  await start(a, offer)
  await start(c, call)
  await expect.poll(() => printed(c)).toEqual(['front door: image/png'])

  await crash(a)
  await expect.poll(() => c.title()).toBe('30, 40')
  await b.close()
  await expect.poll(() => c.title()).toBe('')
  await c.close()
  await server.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})
