import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open, settled } from './in-page.ts'
import { SECRET } from './secret.ts'

const ROUNDS = 15

/** Reads the cell on each message, and offers a function that reads it and then writes it. */
async function listen(page: Page, at: number): Promise<void> {
  await page.evaluate(async (service) => {
    const cell = window.keeper.cell<number>('counter')
    const channel = window.keeper.channel<number>('changed')
    const behind: number[] = []
    Object.assign(window, { changed: channel, behind })
    channel.onmessage = async ({ data }) => behind.push(Math.max(0, data - ((await cell.get())?.value ?? 0)))
    await window.keeper.services.offer(service, {
      increment: async () => (await cell.set(((await cell.get())?.value ?? 0) + 1)).value,
    })
  }, `page ${at}`)
}

test('tabs, another device and a thin client read the writes that a message, a call or a reply follows', async ({
  browsers,
}) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const options = { signaling: [`ws://127.0.0.1:${server.address.port}/`], secret: SECRET }
  const [first, device, client] = (await browsers(3)) as [Page, Page, Page]
  const tab = await first.context().newPage()
  await tab.goto(first.url())
  await tab.waitForFunction(() => 'tabkeeper' in window)
  for (const page of [first, tab, device]) await open(page, 'app', options)
  await settled([first, tab, device], 1)
  await open(client, 'app', { ...options, role: 'client' })
  const pages = [first, tab, device, client]
  for (const [at, page] of pages.entries()) await listen(page, at)
  for (const page of pages) await page.waitForFunction('changed.others.length === 3', undefined, { polling: 50 })

  for (const [at, page] of pages.entries()) {
    const wrong = await page.evaluate(
      async ([name, from, rounds]) => {
        const cell = window.keeper.cell<number>('counter')
        const other = await window.keeper.services.get<{ increment(): Promise<number> }>(name)
        const wrong: number[][] = []
        for (let value = from; value < from + 2 * rounds; value += 2) {
          await cell.set(value)
          Reflect.get(window, 'changed').postMessage(value)
          const seen = [await other.increment(), (await cell.get())?.value ?? 0]
          if (seen.some((one) => one !== value + 1)) wrong.push([value, ...seen])
        }
        return wrong
      },
      [`page ${(at + 1) % pages.length}`, (at + 1) * 100, ROUNDS] as const,
    )
    expect(wrong).toEqual([])
  }
  for (const page of pages) {
    const behind = () => page.evaluate<number[]>('behind')
    // A slow machine may lose messages, which is not what this tests.
    await expect.poll(async () => (await behind()).length).toBeGreaterThanOrEqual(ROUNDS)
    expect((await behind()).filter((by) => by > 0)).toEqual([])
  }
  for (const page of pages.toReversed()) await page.evaluate(() => window.keeper.close())
  await server.close()
})
