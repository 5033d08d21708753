import { SignalServer } from '../../src/node/signal/server.ts'
import { findWholeChromium } from './chromium.ts'
import { expect, test } from './fixtures.ts'
import { Puppets } from './puppets.ts'

test('a page of a public site whose signaling server has a private address is told which permission it lacks, and opens once it has that @whole-browser', async ({
  server,
}) => {
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  // Chromium treats the site as public, and the signaling server as what it is.
  const { host } = new URL(server.origin)
  const puppets = new Puppets(server.origin, [`--ip-address-space-overrides=${host}=public`], findWholeChromium)
  try {
    await puppets.start()
    const { page } = await puppets.open()
    await page.evaluate((url) => {
      window.told = []
      const opening = window.tabkeeper.Keeper.open({
        ensemble: 'private',
        secret: null,
        signaling: [url],
        onNotice: ({ code, message }) => window.told.push(`${code}: ${message}`),
      })
      void opening.then((keeper) => {
        window.keeper = keeper
      })
    }, `ws://127.0.0.1:${signal.address.port}/`)
    const told = () => page.evaluate(() => window.told)
    await expect
      .poll(told)
      .toContainEqual(expect.stringMatching(/^LinkFailed: .* has a private address.*Allow "Local network access"/))
    const session = await page.createCDPSession()
    for (const name of ['local-network-access', 'loopback-network'])
      await session
        .send('Browser.setPermission', { permission: { name }, setting: 'granted', origin: server.origin })
        // Each version of Chromium knows one of these names, or both.
        .catch(() => undefined)
    await page.waitForFunction(() => window.keeper?.state === 'connected', { polling: 50 })
  } finally {
    await puppets.end()
    await signal.close()
  }
})
