// Clients without a replica, whose member dies or stalls without closing their connections.
import { expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { type Tab, threeVoters } from './tabs.ts'
import { during, type VirtualTime } from './virtual-time.ts'

const TIMEOUT = 10_000
/** A second for the connection, after the search for a member. */
const CONNECTING = 1150

/** Opens a client of the first member. It reconnects to the second one. */
function visitor(time: VirtualTime, first: Tab, second: Tab) {
  /** The first member's frames wait until `heldUntil`, and take `lag` milliseconds. */
  const line = { isDead: false, heldUntil: 0, lag: 0 }
  let attempts = 0
  const connect = async () => {
    const [near, far] = memoryPipe()
    if (attempts++ > 0) {
      await new Promise<void>((resolve) => time.after(CONNECTING, resolve))
      second.replica.clientConnected(far, { from: 'peer', address: '' })
      return near
    }
    const [inner, served] = memoryPipe()
    first.replica.clientConnected(served, { from: 'peer', address: '' })
    far.onframe = (frame) => line.isDead || inner.send(frame.slice())
    inner.onframe = (frame) => {
      if (line.isDead) return
      const copy = frame.slice()
      const wait = Math.max(line.lag, line.heldUntil - time.now())
      if (wait > 0) time.after(wait, () => far.send(copy))
      else far.send(copy)
    }
    return near
  }
  const client = Client.connect(connect, { clock: time, random: () => 0.99, sessionTimeout: TIMEOUT })
  const states: string[] = []
  client.onState(({ state }) => void states.push(state))
  return { client, states, line }
}

// The clients begin 100 ms apart, so one death strikes at every 100 ms of even ZooKeeper's longer
// ping cycle. `phase` moves it through the cycle in which a follower reports to the leader.
const deaths = ['follower', 'leader'].flatMap((role) =>
  [false, true].flatMap((watches) =>
    (role === 'leader' ? [0] : [0, 50, 100, 150, 200]).map((phase) => ({ role, watches, phase })),
  ),
)

test.each(deaths)('no session ends with its $role (watch events: $watches, at $phase ms)', async (death) => {
  const { time, tabs } = await threeVoters()
  const victim = death.role === 'leader' ? tabs[0] : tabs[1]
  const writer = tabs[2].client()
  await during(time, writer.create('/news', null))
  const visitors = []
  let events = 0
  for (let at = 0; at < TIMEOUT / 3; at += 100) {
    const one = visitor(time, victim, tabs[2])
    visitors.push(one)
    void one.client.create(`/news/${at}`, null, { mode: 'ephemeral' })
    if (death.watches) {
      void one.client.watch('/news').then(async (stream) => {
        for await (const { type } of stream) if (type === 'NodeDataChanged') events++
      })
    }
    await time.advance(100)
  }
  await time.advance(TIMEOUT / 3 + death.phase)
  for (let n = 0; n < 10; n++) {
    await time.advance(100)
    await writer.setData('/news', `${n}`)
  }
  await time.advance(25)
  expect(events).toBe(death.watches ? 10 * visitors.length : 0)

  for (const { line } of visitors) line.isDead = true
  for (const link of victim.links) link.close('crashed')
  await time.advance(1.5 * TIMEOUT)
  expect(visitors.map(({ states }) => states.join())).toEqual(visitors.map(() => 'connected,suspended,connected'))
  expect((await during(time, writer.getChildren('/news'))).children).toHaveLength(visitors.length)
})

test('a member may take almost two thirds of the timeout for one reply, and half of it for all', async () => {
  const { time, tabs } = await threeVoters()
  const { client, states, line } = visitor(time, tabs[1], tabs[2])
  await during(time, client.create('/here', null))
  line.heldUntil = time.now() + 0.65 * TIMEOUT
  await during(time, client.setData('/here', 'late'))
  line.lag = TIMEOUT / 2
  await time.advance(3 * TIMEOUT)
  expect(states).toEqual(['connected'])
})
