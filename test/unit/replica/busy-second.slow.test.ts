import { expect, test } from 'vitest'
import type { Platform } from '../../../src/replica/api.ts'
import { linkAll, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

/**
 * Three linked tabs, each with a client whose session has a timeout of 2 s. `disturb` is called for
 * one replica after the other. No session may end.
 */
async function expectSessionsToSurvive(
  time: VirtualTime,
  platformOf: (id: number) => Platform,
  disturb: (id: number) => Promise<void>,
): Promise<void> {
  const tabs = [1, 2, 3].map((id) => new Tab(time, id, { platform: platformOf(id) }))
  await linkAll(tabs)
  await time.advance(5000)
  const clients = tabs.map((tab) => tab.client(2000))
  for (const client of clients) await during(time, client.connected())
  const states: string[] = []
  for (const [at, client] of clients.entries()) client.onState(({ state }) => states.push(`${at + 1} ${state}`))
  for (const { id } of tabs) {
    await disturb(id)
    await time.advance(4000)
  }
  expect(clients.map(({ state }) => state)).toEqual(['connected', 'connected', 'connected'])
  expect(states.filter((one) => one.endsWith('lost'))).toEqual([])
}

// A follower that is busy for 1.3 s or more loses its leader. Its clients reconnect a second later,
// which is too late for a session with this timeout.
test.each([1000, 1200])('sessions with a timeout of 2 s survive if any one replica is busy for %d ms', async (ms) => {
  const time = new VirtualTime()
  /** The replica that is busy: its turns wait, and it misses its ticks. */
  let busy: number | null = null
  const waiting: (() => void)[] = []
  const platformOf = (id: number): Platform => {
    const platform = time.platform()
    return {
      ...platform,
      soon: (turn) => platform.soon(() => void (busy === id ? waiting.push(turn) : turn())),
      every: (pause, tick) => platform.every(pause, () => void (busy === id || tick())),
    }
  }
  await expectSessionsToSurvive(time, platformOf, async (id) => {
    busy = id
    await time.advance(ms)
    busy = null
    for (const turn of waiting.splice(0)) turn()
  })
})

test.each([1000, 1500])(
  'sessions with a timeout of 2 s survive if the clock of any one replica jumps ahead by %d ms',
  async (ms) => {
    const time = new VirtualTime()
    const ahead = [0, 0, 0, 0]
    const platformOf = (id: number): Platform => {
      const platform = time.platform()
      return { ...platform, now: () => platform.now() + (ahead[id] ?? 0) }
    }
    await expectSessionsToSurvive(time, platformOf, async (id) => {
      ahead[id] = ms
    })
  },
)
