import { LIMITS } from '../../src/base/limits.ts'
import { expect, test } from './fixtures.ts'
import { type Cost, costOf } from './process-cost.ts'
import { openKeeper, type Puppet, Puppets } from './puppets.ts'

const VOTERS = 5
const OBSERVERS = 25
const WRITES_PER_SECOND = 200
const MEASURED_MS = 10_000
/**
 * An observer wants links to the member that it follows, to a spare one, and to one more if the
 * leader asks for it. Any observer may be a relay, which others follow or have as a spare.
 */
const WANTED_MAX = 3

const stateOf = ({ page }: Puppet) =>
  page.evaluate(async () => {
    const { role, replica, leader, parent, voters, links, marks } = await window.keeper.inspect()
    return {
      role,
      replica,
      leader,
      parent,
      voters: voters.length,
      links: links.filter((one) => one.state === 'open').length,
      // It found no room at a follower in time, so it follows the leader, which takes it whatever
      // room it has (docs/protocol.md, "Observers below a follower").
      insisted: role === 'observing' && parent === leader && (marks['insists'] ?? 0) > 0,
    }
  })
type State = Awaited<ReturnType<typeof stateOf>>

const statesOf = (tabs: readonly Puppet[]): Promise<State[]> => Promise.all(tabs.map(stateOf))

/**
 * What is wrong with the ensemble's links and votes, in words. Empty once they are as they should
 * be.
 */
function faultsOf(states: readonly State[]): string[] {
  const faults: string[] = []
  const count = (role: string) => states.filter((one) => one.role === role).length
  const shape = `${count('leading')} lead, ${count('following')} follow, ${count('observing')} observe`
  if (shape !== `1 lead, ${VOTERS - 1} follow, ${OBSERVERS} observe`) faults.push(shape)
  const insisted = states.filter((one) => one.insisted).length
  for (const { role, replica, links, voters } of states) {
    const most = LIMITS.observersMax + VOTERS + insisted
    if (voters !== VOTERS) faults.push(`${replica} knows ${voters} voters`)
    if (role === 'leading' && links > most) faults.push(`${replica} leads with ${links} links (${insisted} insisted)`)
  }
  // Each link between two observers counts twice.
  const ofObservers = states.reduce((sum, { role, links }) => sum + (role === 'observing' ? links : 0), 0)
  if (ofObservers > 2 * WANTED_MAX * OBSERVERS) faults.push(`observers have ${ofObservers} links`)
  return faults
}

/**
 * The shares of a core and the memory that the tabs of each role take over a while, as lines of a
 * table.
 */
async function measured(
  title: string,
  tabs: readonly Puppet[],
  browser: number,
  states: readonly State[],
): Promise<string[]> {
  const before = new Map([...tabs.map(({ pid }) => pid), browser].map((pid) => [pid, costOf(pid)]))
  const began = performance.now()
  await new Promise((resolve) => setTimeout(resolve, MEASURED_MS))
  const passed = performance.now() - began
  const line = (name: string, pids: readonly number[]): string => {
    const costs = pids.map(costOf)
    const shares = costs.map(({ pid, cpu }) => ((cpu - (before.get(pid) as Cost).cpu) / passed) * 100)
    const mean = shares.reduce((sum, one) => sum + one, 0) / shares.length
    const memory = costs.reduce((sum, one) => sum + one.memory, 0) / costs.length / 2 ** 20
    return `${title.padEnd(14)} ${name.padEnd(10)} ${String(pids.length).padStart(4)} ${mean.toFixed(1).padStart(10)} % ${Math.max(
      ...shares,
    )
      .toFixed(1)
      .padStart(8)} % ${memory.toFixed(0).padStart(7)} MiB`
  }
  const of = (role: string) => tabs.filter((_, i) => states[i]?.role === role).map(({ pid }) => pid)
  return [
    line('leader', of('leading')),
    line('follower', of('following')),
    line('observer', of('observing')),
    line('browser', [browser]),
  ]
}

test('five voters and 25 observers in one browser: what a tab costs, and how many links the leader has @slow', async ({
  server,
}) => {
  test.setTimeout(900_000)
  const puppets = new Puppets(server.origin)
  await puppets.start()
  const tabs: Puppet[] = []
  try {
    for (let i = 0; i < VOTERS + OBSERVERS; i++) {
      const tab = await puppets.open()
      tabs.push(tab)
      await openKeeper(tab, 'crowd', 30_000, { voters: VOTERS })
      const votes = async () => (await stateOf(tab)).voters
      if (i < VOTERS) await expect.poll(votes).toBeGreaterThanOrEqual(i < 2 ? 1 : i < 4 ? 3 : 5)
    }
    await expect.poll(async () => faultsOf(await statesOf(tabs)), { timeout: 180_000, intervals: [2000] }).toEqual([])
    const states = await statesOf(tabs)
    const links = (role: string) => states.filter((one) => one.role === role).map((one) => one.links)
    const children = states.filter(({ role, parent, leader }) => role === 'observing' && parent === leader).length
    console.log(
      `links: leader ${links('leading')} (${children} observers below it, ${states.filter((one) => one.insisted).length} of them insisted), followers ${links('following')}, observers ${Math.min(...links('observing'))} to ${Math.max(...links('observing'))}`,
    )

    const rows = await measured('idle', tabs, puppets.pid, states)
    const writer = tabs[states.findIndex(({ role }) => role === 'observing')] as Puppet
    await writer.page.bringToFront()
    await writer.page.evaluate(async (perSecond) => {
      window.writes = []
      await window.keeper.create('/busy')
      // This sends the writes of a tenth of a second together, whatever was answered so far.
      const write = (): void => {
        for (let i = 0; i < perSecond / 10; i++) {
          const sent = Date.now()
          window.keeper.setData('/busy', String(sent)).then(
            () => window.writes.push({ sent, acked: Date.now() }),
            (error: unknown) => window.told.push(String(error)),
          )
        }
      }
      window.pace = setInterval(write, 100)
    }, WRITES_PER_SECOND)
    rows.push(...(await measured(`${WRITES_PER_SECOND} writes/s`, tabs, puppets.pid, states)))
    const writes = await writer.page.evaluate(() => {
      clearInterval(window.pace)
      const times = window.writes.map(({ sent, acked }) => acked - sent).sort((a, b) => a - b)
      return {
        acked: times.length,
        p50: times[times.length >> 1] ?? 0,
        p99: times[Math.floor(times.length * 0.99)] ?? 0,
      }
    })
    console.log(['               role       tabs   CPU mean  CPU max  memory', ...rows].join('\n'))
    console.log(
      `${writes.acked} writes acknowledged, half of them within ${writes.p50} ms, 99 % within ${writes.p99} ms`,
    )
    // The machine may be slow. But writes without an answer within ten seconds would mean that the
    // ensemble does not keep up.
    expect(writes.acked).toBeGreaterThan(WRITES_PER_SECOND)

    const watching = tabs.map(({ page }) =>
      page.evaluate(async () => {
        const there = () =>
          new Promise<void>((resolve, reject) => {
            const look = async (): Promise<void> => {
              if ((await window.keeper.exists('/last', { watch: () => void look().catch(reject) })) !== null) resolve()
            }
            look().catch(reject)
          })
        await there()
        return Date.now()
      }),
    )
    const sent = Date.now()
    await writer.page.evaluate(() => window.keeper.create('/last').then(() => undefined))
    const reached = await Promise.all(watching)
    console.log(`a write reached all ${reached.length} tabs within ${Math.max(...reached) - sent} ms`)
    expect(faultsOf(await statesOf(tabs))).toEqual([])
  } finally {
    await puppets.end()
  }
})
