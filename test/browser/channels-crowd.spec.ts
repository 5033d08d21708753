import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, test } from './fixtures.ts'
import { AWAKE, inspectPuppet, openKeeper, type Puppet, Puppets } from './puppets.ts'

const BROWSERS = 3
const TABS = 30
const CURSORS = 5
const VOTERS = 5
/** How often the measurements take turns, and how long each of them lasts. */
const ROUNDS = 6
const MEASURED_MS = 5000
/**
 * The pauses between writes, in milliseconds. After the first one a write has reached all tabs.
 * With the second one, the writes alone keep two cores busy.
 */
const PAUSES = [200, 20] as const

type Cursors = ReturnType<typeof window.keeper.channel<never, { x: number; y: number }>>

/** Opens the channel in which the cursors move, and reads them all at each change. */
const watchCursors = ({ page }: Puppet) =>
  page.evaluate(() => {
    const cursors = window.keeper.channel<never, { x: number; y: number }>('cursors')
    const seen = { cursors, shown: 0, moves: 0 }
    const places = new Map<bigint, number>()
    cursors.addEventListener('change', () => {
      seen.shown = cursors.others.filter(({ data }) => data !== undefined).length
      for (const { page, data } of cursors.others) {
        if (data === undefined || places.get(page) === data.x) continue
        places.set(page, data.x)
        seen.moves += 1
      }
    })
    window.kept = seen
  })

const seenBy = ({ page }: Puppet) =>
  page.evaluate(() => {
    const { cursors, shown, moves } = window.kept as { cursors: Cursors; shown: number; moves: number }
    return { pages: cursors.others.length + 1, shown, moves }
  })

/** Moves this page's cursor 60 times a second for a while. */
const moveCursor = ({ page }: Puppet) =>
  page.evaluate(async (ms) => {
    const { cursors } = window.kept as { cursors: Cursors }
    for (const end = performance.now() + ms; performance.now() < end;) {
      cursors.share({ x: Math.random(), y: Math.random() })
      await new Promise((resolve) => setTimeout(resolve, 1000 / 60))
    }
  }, MEASURED_MS)

/** How long writes take for a while, with this pause after each, in milliseconds. */
const timeWrites = ({ page }: Puppet, pause: number) =>
  page.evaluate(
    async (ms, between) => {
      const times: number[] = []
      for (const end = performance.now() + ms; performance.now() < end;) {
        const began = performance.now()
        await window.keeper.setData('/written', 'x')
        times.push(performance.now() - began)
        await new Promise((resolve) => setTimeout(resolve, between))
      }
      return times
    },
    MEASURED_MS,
    pause,
  )

const middle = (times: readonly number[]): number => [...times].sort((a, b) => a - b)[times.length >> 1] ?? Number.NaN

test('thirty tabs in three browsers, five with a moving cursor: writes continue, and no election begins @slow', async ({
  server,
}) => {
  test.setTimeout(600_000)
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const signaling = [`ws://127.0.0.1:${signal.address.port}/`]
  const options = { voters: VOTERS, signaling, secret: 'a few cursors' } as const
  // Hidden pages move their cursors, too: of each browser only one page is visible.
  const browsers = Array.from({ length: BROWSERS }, () => new Puppets(server.origin, AWAKE))
  try {
    const tabs: Puppet[] = []
    for (const browser of browsers) await browser.start()
    for (let i = 0; i < TABS; i++) {
      const tab = await (browsers[i % BROWSERS] as Puppets).open()
      tabs.push(tab)
      await openKeeper(tab, 'cursors', 30_000, options)
    }
    const [writer, ...others] = tabs as [Puppet, ...Puppet[]]
    await writer.page.evaluate(() => window.keeper.create('/written').then(() => undefined))
    for (const tab of tabs) await watchCursors(tab)
    // Until all pages know each other, their greetings would slow the first writes down.
    for (const tab of tabs) await expect.poll(async () => (await seenBy(tab)).pages).toBe(TABS)
    const voters = async () => (await inspectPuppet(writer)).voters.length
    await expect.poll(voters).toBe(VOTERS)

    const ruledBy = () =>
      writer.page.evaluate(async () => {
        const { leader, epoch } = await window.keeper.inspect()
        return [leader, epoch.current]
      })
    const before = await ruledBy()
    const visible = others.at(-1) as Puppet
    for (const pause of PAUSES) {
      const [alone, among]: [number[], number[]] = [[], []]
      const seen = await seenBy(visible)
      for (let round = 0; round < ROUNDS; round++) {
        alone.push(...(await timeWrites(writer, pause)))
        const moving = others.slice(0, CURSORS).map(moveCursor)
        among.push(...(await timeWrites(writer, pause)))
        await Promise.all(moving)
      }
      const ratio = middle(among) / middle(alone)
      console.log(
        `with pauses of ${pause} ms a write takes ${middle(alone).toFixed(1)} ms, and ${middle(among).toFixed(1)} ms while ${CURSORS} cursors move: ${ratio.toFixed(2)} times as long`,
      )
      const moves = ((await seenBy(visible)).moves - seen.moves) / ((CURSORS * ROUNDS * MEASURED_MS) / 1000)
      console.log(`  a visible page sees each cursor move ${moves.toFixed(1)} times a second`)
      // Cursors whose timers were slowed down, as in hidden pages, would move once a second.
      expect(moves).toBeGreaterThan(4)
      // The aim is 1.5. This only finds writes that wait for messages.
      expect(ratio).toBeLessThan(4)
    }
    expect((await seenBy(writer)).shown).toBe(CURSORS)
    expect(await ruledBy()).toEqual(before)
  } finally {
    for (const browser of browsers) await browser.end()
    await signal.close()
  }
})
