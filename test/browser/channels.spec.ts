import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open, settled } from './in-page.ts'
import { SECRET as secret } from './secret.ts'

declare global {
  interface Window {
    heard: string[]
  }
}

interface Camera {
  readonly label: string
  photo(width: number, signal?: AbortSignal): Promise<Blob>
}

const HOST = '127.0.0.1'

/** Opens the channel `room`, in which each page shows its name, and notes what is said there. */
const enterRoom = (page: Page, name: string) =>
  page.evaluate((own) => {
    const room = window.keeper.channel<string, string>('room')
    window.heard = []
    room.onmessage = ({ data }) => window.heard.push(data)
    room.addEventListener('leave', ({ data }) => window.heard.push(`${data} has left`))
    room.share(own)
    window.kept = room
  }, name)

const say = (page: Page, text: string, to?: string) =>
  page.evaluate(
    ([data, name]) => {
      const room = window.kept as ReturnType<typeof window.keeper.channel<string, string>>
      const other = room.others.find((one) => one.data === name)
      room.postMessage(data as string, other === undefined ? {} : { to: other.page })
    },
    [text, to],
  )

const names = (page: Page) =>
  page.evaluate(() => (window.kept as { others: { data: string }[] }).others.map(({ data }) => data).sort())

/**
 * Without the page that has no replica: it leaves and joins again when another member serves it.
 */
const heard = (page: Page) => page.evaluate(() => window.heard.filter((text) => text !== 'thin has left'))

test('pages of several browsers, with and without a replica, send messages, make calls and see who leaves', {
  tag: '@story',
}, async ({ browsers, crash, complaints }) => {
  const server = await SignalServer.start({ listen: { host: HOST, port: 0 }, founding: { youth: 0 } })
  const signaling = [`ws://${HOST}:${server.address.port}/`]
  const [a, b, c, thin] = (await browsers(4)) as [Page, Page, Page, Page]
  for (const page of [a, b, c]) await open(page, 'talking', { signaling, secret })
  await settled([a, b, c])
  await open(thin, 'talking', { signaling, secret, role: 'client' })
  const pages = { a, b, c, thin }
  for (const [name, page] of Object.entries(pages)) await enterRoom(page, name)
  for (const [name, page] of Object.entries(pages))
    await expect.poll(() => names(page)).toEqual(Object.keys(pages).filter((one) => one !== name))

  await say(a, 'to all')
  await say(thin, 'to b', 'b')
  await expect.poll(() => heard(b)).toEqual(['to all', 'to b'])
  await expect.poll(() => heard(c)).toEqual(['to all'])
  await expect.poll(() => heard(thin)).toEqual(['to all'])
  expect(await heard(a)).toEqual([])

  await a.evaluate(async () => {
    const photo = async (width: number, signal: AbortSignal) => {
      if (width === 0) throw new RangeError('too small')
      if (width === -2) window.kept = 'called'
      if (width < 0) return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
      return new Blob(['x'.repeat(width)], { type: 'image/png' })
    }
    await window.keeper.services.offer('camera', { label: 'front', photo })
  })
  const called = await thin.evaluate(async () => {
    const camera = await window.keeper.services.get<Camera>('camera', { timeout: 60_000 })
    const photo = await camera.photo(300_000)
    const small = await camera.photo(0).catch((error: Error) => `${error.name}: ${error.message}`)
    const late = await camera.photo(-1, AbortSignal.timeout(50)).catch((error: Error) => error.name)
    return [camera.label, photo.size, photo.type, small, late]
  })
  expect(called).toEqual(['front', 300_000, 'image/png', 'RangeError: too small', 'TimeoutError'])

  const endless = b.evaluate(async () => {
    const camera = await window.keeper.services.get<Camera>('camera')
    return camera.photo(-2, new AbortController().signal).catch((error: { code: string }) => error.code)
  })
  await expect.poll(() => a.evaluate(() => window.kept)).toBe('called')
  await crash(a)
  expect(await endless).toBe('ConnectionLoss')
  await expect.poll(() => heard(c)).toEqual(['to all', 'a has left'])
  // If that was the member that served it, the page without a replica has another one now.
  await expect.poll(() => names(thin)).toEqual(['b', 'c'])
  await expect.poll(() => names(c)).toEqual(['b', 'thin'])
  await say(c, 'we are three')
  for (const page of [b, thin]) await expect.poll(async () => (await heard(page)).at(-1)).toBe('we are three')
  await b.close()
  await expect.poll(async () => (await heard(c)).at(-1)).toBe('b has left')

  for (const page of [c, thin]) await page.close()
  await server.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})
