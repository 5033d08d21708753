import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../documents.ts'
import { run } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'

const [example = ''] = blocksOf('test/browser/signaling-guide.spec.ts', 'docs/guides/signaling.md', 1)

test('the example of docs/guides/signaling.md opens in one browser, and joins by its link in another', async ({
  browsers,
  complaints,
}) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const program = `${example.replace('wss://signal.example.org', `ws://127.0.0.1:${server.address.port}/`)}
    window.keeper = keeper`
  const [a, b] = (await browsers(2)) as [Page, Page]
  const [link = ''] = await run(a, program)
  expect(new URL(link).hash).toMatch(/^#tabkeeper=tk1-/)
  await a.evaluate(() => window.keeper.create('/note', 'from one browser').then(() => undefined))

  await b.evaluate((hash) => location.replace(hash), new URL(link).hash)
  await run(b, program)
  const note = await b.evaluate(async () => {
    const { data } = await window.keeper.getData('/note')
    return new TextDecoder().decode(data ?? undefined)
  })
  expect(note).toBe('from one browser')
  for (const page of [a, b]) await page.close()
  await server.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})
