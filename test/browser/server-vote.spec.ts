import { RUNS_ALONE } from '../fixtures/alone.ts'
import { expect, test } from './fixtures.ts'
import { inspectPuppet, openKeeper, type Puppet, Puppets } from './puppets.ts'
import { LogServer, missing, stopNotes, writeNotes } from './server-vote.ts'

/*
 * The signaling server has the only vote: two people write on without each other. Each has a
 * browser of her own, and the server is a process of its own.
 */

let server: LogServer
let browsers: readonly [Puppets, Puppets]
const SECRET = 'a secret of 16 bytes or more'
const shared = () => ({ signaling: [server.url], secret: SECRET })

test.beforeEach(async ({ server: { origin } }) => {
  server = new LogServer()
  await server.start('--first-start')
  browsers = [new Puppets(origin), new Puppets(origin)]
})
test.afterEach(async () => {
  for (const browser of browsers) await browser.end()
  await server.end()
})

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Waits until the vote is at the server, which is no replica of a page. */
const votesAtServer = (page: Puppet, pages: readonly Puppet[] = [page]) =>
  expect
    .poll(async () => {
      const replicas = (await Promise.all(pages.map(inspectPuppet))).map(({ replica }) => replica)
      const { voters } = await inspectPuppet(page)
      return voters.length === 1 && !replicas.includes(voters[0] as (typeof voters)[number])
    })
    .toBe(true)

/** What explains that a page has waited. */
const why = ({ page }: Puppet): Promise<string> =>
  page.evaluate(async () => JSON.stringify([window.told, (await window.keeper.inspect()).marks]))

test('whichever device falls silent, the other one resumes writing within seconds, and nothing is lost @timed', async () => {
  await Promise.all(browsers.map((browser) => browser.start()))
  const pages: [Puppet, Puppet] = [await browsers[0].open(), await browsers[1].open()]
  await openKeeper(pages[0], 'board', 10_000, shared())
  await pages[0].page.evaluate(() => window.keeper.create('/notes').then(() => undefined))
  await openKeeper(pages[1], 'board', 10_000, shared())
  await votesAtServer(pages[0], pages)

  const acknowledged = new Map<string, number>()
  const waits: number[] = []
  for (const [round, [role, how]] of [
    ['leading', 'stopped'],
    ['following', 'stopped'],
    ['leading', 'killed'],
    ['following', 'killed'],
    ['leading', 'stopped'],
    ['leading', 'killed'],
  ].entries()) {
    const roles = await Promise.all(pages.map(async (page) => (await inspectPuppet(page)).role))
    const victim = roles.findIndex((one) => (one === 'leading') === (role === 'leading'))
    const other = 1 - victim
    const [gone, stays] = [pages[victim] as Puppet, pages[other] as Puppet]
    const own = new Map<string, number>()
    const before = acknowledged.size
    await writeNotes(gone, `gone-${round}`, acknowledged)
    await writeNotes(stays, `stays-${round}`, own)
    await expect.poll(() => Math.min(acknowledged.size - before, own.size)).toBeGreaterThan(10)
    const at = Date.now()
    if (how === 'killed') await (browsers[victim] as Puppets).kill()
    else process.kill(gone.pid, 'SIGSTOP')
    await expect.poll(() => [...own.values()].some((when) => when > at + 5000)).toBe(true)
    const times = [at, ...[...own.values()].filter((when) => when > at)]
    const wait = Math.max(...times.slice(1).map((when, i) => when - (times[i] as number)))
    console.log(`the page that was ${role} is ${how}: the other one waits ${wait} ms`)
    if (wait > 5000) console.log(await why(stays))
    waits.push(wait)
    await stopNotes(stays)
    for (const [name, when] of own) acknowledged.set(name, when)
    if (how === 'killed') {
      await (browsers[victim] as Puppets).start()
      pages[victim] = await (browsers[victim] as Puppets).open()
      await openKeeper(pages[victim], 'board', 10_000, shared())
    } else {
      process.kill(gone.pid, 'SIGCONT')
      await stopNotes(gone)
    }
    for (const [i, page] of pages.entries()) {
      const name = `back-${round}-${i}`
      await page.page.evaluate((path) => window.keeper.create(path).then(() => undefined), `/notes/${name}`)
      acknowledged.set(name, 0)
    }
    for (const page of pages) expect(await missing(page, acknowledged.keys())).toEqual([])
  }
  if (!RUNS_ALONE) return
  expect(Math.max(...waits)).toBeLessThan(10_000)
  expect(waits.sort((a, b) => a - b)[2]).toBeLessThan(5000)
})

test('a link works although its creator is stopped as soon as `invitation` has resolved', async () => {
  await Promise.all(browsers.map((browser) => browser.start()))
  const [ann, bob] = [await browsers[0].open(), await browsers[1].open()]
  await openKeeper(ann, 'board', 10_000, shared())
  const invitation = await ann.page.evaluate(async () => {
    await window.keeper.create('/notes')
    return window.keeper.invitation()
  })
  process.kill(ann.pid, 'SIGSTOP')
  try {
    const written = await bob.page.evaluate(async (text) => {
      const keeper = await window.tabkeeper.Keeper.join(text, { signal: AbortSignal.timeout(30_000) })
      await keeper.create('/notes/first')
      return (await keeper.getChildren('/notes')).children
    }, invitation)
    expect(written).toEqual(['first'])
  } finally {
    process.kill(ann.pid, 'SIGCONT')
  }
})

test('two people who are never online together take turns, and each has all that the other one saved', {
  tag: '@slow',
}, async () => {
  const acknowledged = new Map<string, number>()
  await browsers[0].start()
  const ann = await browsers[0].open()
  await openKeeper(ann, 'plum-jam', 10_000, shared())
  const invitation = await ann.page.evaluate(async () => {
    await window.keeper.create('/notes')
    return window.keeper.invitation()
  })
  await votesAtServer(ann)
  await browsers[0].quit()
  for (let turn = 1; turn <= 10; turn++) {
    const browser = browsers[turn % 2] as Puppets
    await browser.start()
    const tab = await browser.open()
    const began = Date.now()
    if (turn === 1)
      await tab.page.evaluate(async (text) => {
        window.keeper = await window.tabkeeper.Keeper.join(text)
      }, invitation)
    else await openKeeper(tab, 'plum-jam', 10_000, shared())
    const open = Date.now() - began
    expect(await missing(tab, acknowledged.keys())).toEqual([])
    const before = acknowledged.size
    await writeNotes(tab, `quince-${turn}`, acknowledged, 0)
    await expect.poll(() => acknowledged.size).toBeGreaterThan(before + 20)
    console.log(`turn ${turn}: open after ${open} ms, writes after ${Date.now() - began} ms`)
    if (turn % 3 === 0) await browser.quit()
    else await browser.kill()
    if (turn % 2 === 0) {
      await server.kill()
      await server.start()
    }
  }
  expect(server.find(['a text of Ann', 'quince-1', '/notes', 'plum-jam', SECRET])).toEqual([])
})

test('one device is unaffected by a server outage; two resume writing within seconds when it is back', {
  tag: '@slow',
}, async () => {
  const acknowledged = new Map<string, number>()
  await browsers[0].start()
  let ann = await browsers[0].open()
  await openKeeper(ann, 'alone', 10_000, shared())
  await ann.page.evaluate(() => window.keeper.create('/notes').then(() => undefined))
  await pause(3000)
  await server.kill()
  await ann.page.evaluate(() => window.keeper.create('/notes/offline').then(() => undefined))
  await browsers[0].kill()
  await browsers[0].start()
  ann = await browsers[0].open()
  await openKeeper(ann, 'alone', 10_000, shared())
  await ann.page.evaluate(() => window.keeper.create('/notes/offline-again').then(() => undefined))

  await server.start()
  await browsers[1].start()
  const bob = await browsers[1].open()
  await openKeeper(bob, 'alone', 10_000, shared())
  await votesAtServer(ann, [ann, bob])
  await writeNotes(ann, 'ann', acknowledged)
  await server.kill()
  await pause(20_000)
  const before = acknowledged.size
  await server.start()
  const back = Date.now()
  await expect.poll(() => acknowledged.size).toBeGreaterThan(before)
  const took = Date.now() - back
  console.log(`writes go on ${took} ms after the server is back`)
  expect(took).toBeLessThan(10_000)
  const told = await ann.page.evaluate(() => window.told)
  expect(told).toContainEqual(
    expect.stringMatching(/^NoQuorum: The signaling server 127\.0\.0\.1:\d+ has the only vote/),
  )
  await stopNotes(ann)
  for (const page of [ann, bob]) expect(await missing(page, [...acknowledged.keys(), 'offline'])).toEqual([])
})
