import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { findWholeChromium, launchChromium } from './chromium.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

test('a page whose browser blocks cookies is told what is forbidden and what helps; as a client it works @whole-browser', async ({
  server,
  browsers,
}) => {
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const terms = { signaling: [`ws://127.0.0.1:${signal.address.port}/`], secret: 'correct horse battery staple' }
  const [member] = (await browsers(1)) as [Page]
  await open(member, 'forbidden', terms)
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-forbidden-'))
  mkdirSync(join(profile, 'Default'))
  // The setting "Block all cookies".
  const preferences = { profile: { default_content_setting_values: { cookies: 2 } } }
  writeFileSync(join(profile, 'Default/Preferences'), JSON.stringify(preferences))
  const context = await launchChromium(profile, await findWholeChromium(), server.origin)
  try {
    const page = await context.newPage()
    await page.goto('/test/browser/pages/blank.html')
    await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
    const refusal = await page.evaluate(() =>
      window.tabkeeper.Keeper.open({ ensemble: 'forbidden' }).then(
        () => 'open',
        ({ code, message }) => `${code}: ${message}`,
      ),
    )
    expect(refusal).toMatch(/^StorageFailed: This browser forbids the page to store anything.*cookies.*allow them/)
    const client = await page.evaluate(
      (rest) =>
        window.tabkeeper.Keeper.open({ ensemble: 'forbidden', role: 'client', ...rest }).then(({ state }) => state),
      terms,
    )
    expect(client).toBe('connected')
  } finally {
    await context.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    await member.close()
    await signal.close()
  }
})
