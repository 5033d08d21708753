import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { HERE, test as withServers } from './servers.ts'

const [OPEN = ''] = blocksOf('test/browser/signaling-guide.spec.ts', 'docs/guides/devices.md', 1)
const [LEAVE = '', REMOVE = ''] = blocksOf('test/browser/devices-guide.spec.ts', 'docs/guides/devices.md', 2)

const test = withServers.extend<{ readonly signal: string }>({
  async signal({ servers }, use) {
    const server = await SignalServer.start({ listen: HERE, keep: servers.folder, firstStart: true })
    await use(`ws://127.0.0.1:${server.address.port}/`)
    await server.close()
  },
})

/** Opens the guide's group on both devices. */
async function pair(laptop: Page, phone: Page, signal: string): Promise<void> {
  const program = `${OPEN.replace('wss://signal.example.org', signal)}window.keeper = keeper`
  const [link = ''] = await run(laptop, program)
  await phone.evaluate((hash) => location.replace(hash), new URL(link).hash)
  await run(phone, program)
}

test('the phone finishes the job after the laptop was told that it can close', async ({ signal, browsers }) => {
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  await pair(laptop, phone, signal)
  // The laptop's worker gets another handler, so that the phone needs every input.
  expect(await run(laptop, LEAVE.replace('measure:', 'other:'))).toEqual(['You can close this device.'])
  await laptop.evaluate(() => window.keeper.close())
  await laptop.close()
  const sizes = await phone.evaluate(async () => {
    const queue = window.keeper.queue('sizes')
    await queue.worker({ measure: async (file: Blob) => (await file.text()).length })
    return (await queue.job('album'))?.result()
  })
  expect(sizes).toEqual([3, 5])
})

test('a new secret removes the lost phone', async ({ signal, browsers }) => {
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  await pair(laptop, phone, signal)
  expect(await run(laptop, REMOVE)).toEqual([expect.stringContaining('#')])
  await expect
    .poll(() => phone.evaluate(() => window.keeper.notices.map(({ code }) => code)))
    .toContain('SecretChanged')
})
