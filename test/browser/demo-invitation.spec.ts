import sharp from 'sharp'
import type {} from '../../demo/handle.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page } from './fixtures.ts'
import { HERE, test } from './servers.ts'

const stateOf = (page: Page) => page.evaluate(() => globalThis.tabkeeperDemo.state())
const ready = (page: Page) =>
  page.waitForFunction(() => 'tabkeeperDemo' in globalThis, undefined, { polling: 50 }).then(() => page)

/** Returns the link of the dialog that invites a member. */
async function linkOf(page: Page): Promise<string> {
  await page.locator('#invite').click()
  await expect(page.locator('#invite-dialog')).toBeVisible()
  return page.locator('#invite-link').inputValue()
}

/** Chooses a PNG with a black square in the middle of a transparent background. */
async function chooseDrawing(page: Page): Promise<void> {
  const square = sharp({ create: { width: 20, height: 20, channels: 4, background: 'black' } })
  const margin = { top: 20, bottom: 20, left: 20, right: 20, background: 'transparent' }
  const buffer = await square.extend(margin).png().toBuffer()
  await expect(page.locator('#run')).toBeEnabled()
  await page.locator('#photo').setInputFiles({ name: 'drawing.png', mimeType: 'image/png', buffer })
}

/** Waits until the page shows that whole drawing, on white. Returns the id of its run. */
async function showsDrawing(page: Page): Promise<string | null> {
  await expect(page.locator('#job-text')).toHaveText(/^All 64 tiles/)
  const cornerAndMiddle = (canvas: HTMLCanvasElement) =>
    [0, canvas.width / 2].map((at) => canvas.getContext('2d')?.getImageData(at, at, 1, 1).data.join())
  await expect.poll(() => page.locator('#picture').evaluate(cornerAndMiddle)).toEqual(['255,255,255,255', '0,0,0,255'])
  return (await stateOf(page)).run
}

test('a finished photo stays after a reload, and when another demo joins by a pasted invitation', async ({
  browsers,
  openPage,
  servers,
}) => {
  const path = `/?signal=${encodeURIComponent(await servers.signal())}`
  const host = await ready(await openPage(`${path}&samples=1&frames=0&auto=0`))
  await chooseDrawing(host)
  const run = await showsDrawing(host)
  // The hidden tab loads only after the page has decided whether to start a picture.
  await host.goto(`${path}&frames=1`)
  await expect(host.locator('#members li:not(.gone)', { hasText: 'hidden tab' })).toBeVisible()
  expect(await showsDrawing(host)).toBe(run)

  const link = new URL(await linkOf(host))
  const [other] = (await browsers(1)) as [Page]
  await other.goto(`${path}&frames=1&samples=1`)
  await expect(other.locator('#state')).toHaveText('connected')
  await other.evaluate((hash) => location.assign(hash), link.hash)
  await expect(host.locator('#members li:not(.gone)', { hasText: 'other browser' })).toHaveCount(2)
  for (const page of [host, other]) expect(await showsDrawing(page)).toBe(run)
})

test('a kill shows in the other browser, and a photo is finished if the measuring browser closes @slow', async ({
  browsers,
  openPage,
  servers,
}) => {
  const host = await ready(await openPage(`/?samples=1&auto=0&signal=${encodeURIComponent(await servers.signal())}`))
  await chooseDrawing(host)
  await showsDrawing(host)
  const [other] = (await browsers(1)) as [Page]
  await other.goto((await linkOf(host)).replace('#', '&samples=3#'))
  await showsDrawing(other)

  await host.locator('#kill-leader').click()
  for (const page of [host, other]) {
    await expect(page.locator('#outcome')).toHaveText(/^[A-Z] led and was killed; .*; no tile was lost\.$/)
    await expect(page.locator('#failover [data-state=done]').first()).toContainText('was elected in place of')
    await expect(page.locator('#state')).toHaveText('connected')
    await showsDrawing(page)
  }

  const before = (await stateOf(host)).run
  await other.locator('#measure').click()
  await host.waitForFunction((run) => globalThis.tabkeeperDemo.state().run !== run, before, { polling: 20 })
  const measured = await stateOf(host)
  await other.close()
  expect(measured.complete).toBe(false)
  await expect.poll(async () => (await stateOf(host)).run).not.toBe(measured.run)
  await showsDrawing(host)
})

test('a server that refuses the page gives no link, and a cut link gets no advice about https', async ({
  openPage,
}) => {
  const signal = await SignalServer.start({ listen: HERE, firstStart: true, origins: ['https://example.org'] })
  const address = encodeURIComponent(`ws://127.0.0.1:${signal.address.port}/`)
  const page = await openPage(`/?frames=0&auto=0&signal=${address}`)
  await page.locator('#invite').click()
  await expect(page.locator('.speed').getByRole('alert')).toContainText('refuses this page')
  await expect(page.locator('#invite-dialog')).toBeHidden()

  await page.evaluate(() => location.assign('#tabkeeper=tk1-eyJ'))
  await expect(page.locator('#failure-what')).toContainText('Ask for the whole link')
  await expect(page.locator('#failure')).not.toContainText('https', { useInnerText: true })
  await expect(page.getByRole('link', { name: 'Open a demo of your own' })).toBeVisible()
  await signal.close()
})

test('a second browser joins by the invitation, both compute, the first closes, and the second finishes', {
  // The closing page has about 100 ms to pass its vote on, while six threads paint.
  tag: ['@story', '@alone'],
}, async ({ browsers, openPage, server, complaints }) => {
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const address = `ws://127.0.0.1:${signal.address.port}/`
  const first = await ready(await openPage(`/?samples=3&signal=${encodeURIComponent(address)}`))
  const link = await linkOf(first)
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
