import { DIALING } from '../../src/mesh/dialing-limits.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { inspect, open, settled } from './in-page.ts'
import { SECRET } from './secret.ts'

/*
 * Two people close their browsers, and one of them comes back alone. Each page has a browser of its
 * own.
 */

let server: SignalServer
test.beforeAll(async () => {
  server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
})
test.afterAll(() => server.close())

interface Person {
  readonly page: Page
  readonly device: string
}

const DEVICES = ["Ann's laptop", "Bob's phone"]

const openAt = ({ page, device }: Person, ensemble: string) =>
  open(page, ensemble, {
    signaling: [`ws://127.0.0.1:${server.address.port}/`],
    secret: SECRET,
    device,
  })

/** Two people who have the ensemble open; the first one's page has the only vote. */
async function together(pages: readonly Page[], ensemble: string): Promise<readonly [Person, Person]> {
  const people = pages.map((page, at): Person => ({ page, device: DEVICES[at] ?? '' })) as [Person, Person]
  for (const person of people) await openAt(person, ensemble)
  const devices = (page: Page) =>
    page.evaluate(async () => Object.values((await window.keeper.inspect()).devices ?? {}).length)
  for (const page of pages) await expect.poll(() => devices(page)).toBe(2)
  return (await settled(pages, 1)) === 0 ? people : [people[1], people[0]]
}

/** The same browser, with a new page. */
async function back({ page, device }: Person): Promise<Person> {
  const next = await page.context().newPage()
  await next.goto('/test/browser/pages/blank.html')
  await next.waitForFunction(() => 'tabkeeper' in window)
  return { page: next, device }
}

const write = ({ page }: Person, text: string) =>
  page.evaluate((to) => window.keeper.create(to).then(() => undefined), text)

/** Waits until the page leads, and has noticed that the other one is gone. */
const isLeftAlone = ({ page }: Person): Promise<void> =>
  expect
    .poll(
      async () => {
        const { role, links } = await inspect(page)
        return { role, isLinked: links.some(({ state }) => state === 'open') }
      },
      { intervals: [20] },
    )
    .toEqual({ role: 'leading', isLinked: false })

// A closing page has only 100 ms to hand over its vote.
test('of two people, the one who closes the browser last can write alone when it is opened again @alone', async ({
  browsers,
}) => {
  const [holder, heir] = await together(await browsers(2), 'one after the other')
  await write(heir, '/together')
  await holder.page.close()
  await isLeftAlone(heir)
  await heir.page.close()
  const alone = await back(heir)
  await openAt(alone, 'one after the other')
  await write(alone, '/alone')

  const [first, last] = await together(await browsers(2), 'the other way round')
  await last.page.close()
  await isLeftAlone(first)
  await first.page.close()
  const again = await back(first)
  await openAt(again, 'the other way round')
  await write(again, '/alone')
})

test('two browsers close simultaneously: whoever returns alone can write, or is told which device to open', {
  tag: '@slow',
}, async ({ browsers }) => {
  for (const round of [0, 1, 2, 3]) {
    const ensemble = `in the same moment ${round}`
    const people = await together(await browsers(2), ensemble)
    await write(people[1], '/together')
    await Promise.all(people.map(({ page }) => page.close()))
    const [returns, stays] = round % 2 === 0 ? people : [people[1], people[0]]
    const alone = await back(returns)
    const began = performance.now()
    const served = openAt(alone, ensemble).then(() => 'served')
    const said = await expect
      .poll(() => Promise.race([served, alone.page.evaluate(() => window.notices.at(-1))]))
      .toMatch(new RegExp(`^served$|^NoQuorum: .*the page on ${stays.device}`))
      .then(() => performance.now() - began)
    expect(said).toBeLessThan(8000)
    if ((await Promise.race([served, alone.page.evaluate(() => 'waits')])) === 'waits')
      await openAt(await back(stays), ensemble)
    await served
    await write(alone, '/back')
  }
})

test('a peer that has left permanently causes no notice until it is forgotten', { tag: '@slow' }, async ({
  browsers,
  crash,
}) => {
  const [holder, heir] = await together(await browsers(2), 'a friend has left')
  await crash(heir.page)
  await isLeftAlone(holder)
  await holder.page.waitForTimeout(DIALING.forgetAfter + DIALING.connectWithin)
  expect(await holder.page.evaluate(() => window.notices)).toEqual([])
  await write(holder, '/alone')
})
