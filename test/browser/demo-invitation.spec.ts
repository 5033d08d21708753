import type {} from '../../demo/handle.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'

const stateOf = (page: Page) => page.evaluate(() => globalThis.tabkeeperDemo.state())
const ready = (page: Page) =>
  page.waitForFunction(() => 'tabkeeperDemo' in globalThis, undefined, { polling: 50 }).then(() => page)

test('a second browser joins by the invitation, both compute, the first closes, and the second finishes', {
  // The closing page has about 100 ms to pass its vote on, while six threads paint.
  tag: ['@story', '@alone'],
}, async ({ browsers, openPage, server, complaints }) => {
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const address = `ws://127.0.0.1:${signal.address.port}/`
  const first = await ready(await openPage(`/?samples=3&signal=${encodeURIComponent(address)}`))
  await first.locator('#invite').click()
  await expect(first.locator('#invite-dialog')).toBeVisible()
  const link = await first.locator('#invite-link').inputValue()
  expect(link).toContain(`${server.origin}/?signal=`)

  const [second] = (await browsers(1)) as [Page]
  await second.goto(link)
  await ready(second)
  // The dialog closes when the second browser has joined.
  await expect(first.locator('#invite-dialog')).toBeHidden()
  await expect.poll(async () => (await stateOf(second)).name).not.toBeNull()
  const { name } = await stateOf(second)

  // A new picture leaves enough work for both.
  const runOf = async (page: Page) => (await stateOf(page)).run
  await expect.poll(() => runOf(first)).not.toBeNull()
  const before = await runOf(first)
  await first.evaluate(() => globalThis.tabkeeperDemo.start())
  // Each page learns of the new picture by a watch, and shows the one before until then.
  await expect.poll(() => runOf(first), { intervals: [20] }).not.toBe(before)
  const run = await runOf(first)
  const haveBothComputed = async () => {
    const makers = new Set((await stateOf(first)).makers.filter((maker) => maker !== null))
    return name !== null && makers.has(name) && makers.size > 1
  }
  await expect.poll(haveBothComputed, { intervals: [50] }).toBe(true)
  await expect.poll(() => runOf(second), { intervals: [20] }).toBe(run)
  expect((await stateOf(first)).complete).toBe(false)
  await first.close()

  await expect.poll(async () => (await stateOf(second)).complete).toBe(true)
  const { makers } = await stateOf(second)
  expect(await runOf(second)).toBe(run)
  expect(new Set(makers).size).toBeGreaterThan(1)
  expect(makers).toHaveLength(64)
  await second.close()
  await signal.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})

test('a guest paints a share, and the measurement compares this device alone with both @slow', async ({
  browser,
  openPage,
  complaints,
}) => {
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const address = encodeURIComponent(`ws://127.0.0.1:${signal.address.port}/`)
  const host = await ready(await openPage(`/?samples=1&frames=0&auto=0&signal=${address}`))
  await host.locator('#invite-guest').click()
  await expect(host.locator('#invite-dialog')).toBeVisible()
  const elsewhere = await browser.newContext()
  const guest = await elsewhere.newPage()
  await guest.goto(await host.locator('#invite-link').inputValue())
  await expect(host.locator('#invite-dialog')).toBeHidden()

  await host.locator('#measure').click()
  await expect(host.locator('#verdict')).toHaveText(/^2 devices were /, { timeout: 90_000 })
  await expect(host.locator('#race li')).toHaveText([/^This device alone\d+\.\d s$/, /^2 devices\d+\.\d s$/])
  await expect(host.locator('#log')).toContainText('every tile once: A 64.')
  const painted = (await stateOf(host)).makers.filter((maker) => maker === 'guests').length
  expect(painted).toBeGreaterThan(0)
  await expect(host.locator('#devices li')).toContainText([`1 tab${64 - painted} tile`, `A guest${painted} tile`])
  await expect(guest.locator('#guest-status')).toContainText(`You have painted ${painted} tile`)
  expect(await guest.evaluate(() => indexedDB.databases())).toEqual([])

  await guest.locator('#guest-stop').click()
  await expect(host.locator('#devices')).toContainText('A guest, gone')
  await elsewhere.close()
  await signal.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})
