import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { HERE, test } from './servers.ts'

const [example = '', changes = '', signsOut = ''] = blocksOf(
  'test/browser/security-guide.spec.ts',
  'docs/reference/security.md',
  3,
)

test('the example of docs/reference/security.md: a wrong secret is refused', async ({ browsers, complaints }) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const [page] = (await browsers(1)) as [Page]
  const address = `ws://127.0.0.1:${server.address.port}/`
  expect(await run(page, example.replace('wss://signal.example.org', address))).toEqual(['WrongSecret'])
  await page.close()
  await server.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})

test('the example of docs/reference/security.md: the last page asks before it deletes everything', async ({
  browsers,
  complaints,
}) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const [page] = (await browsers(1)) as [Page]
  const address = `ws://127.0.0.1:${server.address.port}/`
  const asked: string[] = []
  page.on('dialog', (dialog) => {
    asked.push(dialog.message())
    return dialog.accept()
  })
  expect(await run(page, signsOut.replace('wss://signal.example.org', address))).toEqual(['signed out'])
  expect(asked).toEqual([expect.stringContaining('it may have the only copy')])
  await page.close()
  await server.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})

test('the example of docs/reference/security.md: the data stays under a new secret', async ({ browsers, servers }) => {
  const server = await SignalServer.start({ listen: HERE, keep: servers.folder, firstStart: true })
  const [page] = (await browsers(1)) as [Page]
  const program = changes.replace('wss://signal.example.org', `ws://127.0.0.1:${server.address.port}/`)
  expect(await run(page, program)).toEqual(['meet at noon'])
  await page.reload()
  await page.waitForFunction(() => window.tabkeeper)
  expect(await run(page, program)).toEqual(['meet at noon'])
  await page.close()
  await server.close()
})
