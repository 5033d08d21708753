// @module-tag full
import { expect, test } from 'vitest'
import { isWitness } from '../../../src/base/witness-id.ts'
import { cases } from '../../fixtures/fast-check.ts'
import { type Costs, Crowd, ENSEMBLE, NOTICED_MS } from '../../simulation/crowd.ts'
import { Processor } from '../../simulation/processor.ts'
import { LogServer } from '../replica/log-server.ts'

const PAGES = 20

test('half of a class closes its pages within a second, voters too: the others are served', async () => {
  for (let seed = 1; seed <= cases({ ci: 3, nightly: 10 }); seed++) {
    const crowd = new Crowd(undefined, seed)
    const { world } = crowd
    crowd.join()
    await crowd.until(() => crowd.leader !== undefined)
    for (let i = 1; i < PAGES; i++) world.after((1000 * i) / PAGES, null, () => crowd.join())
    await world.run(world.now + 20_000)
    const random = world.random('gone')
    const order = [...crowd.members.values()].map((member) => ({ member, draw: random.uint() }))
    order.sort((a, b) => a.draw - b.draw)
    for (const [i, { member }] of order.slice(0, PAGES / 2).entries()) world.after(100 * i, null, () => member.close())
    await world.run(world.now + 3000)
    const served = [...crowd.members.values()].filter(({ serves }) => serves)
    expect([seed, served.length]).toEqual([seed, PAGES / 2])
  }
})

const PUPILS = 30
const FAST: Costs = { signal: 0, connection: 0 }
const areServed = (crowd: Crowd): boolean => crowd.leader !== undefined && crowd.all(({ serves }) => serves)

/**
 * Thirty members open one link within three seconds, on two shared processors. Their links are
 * relayed, and the signaling server has the vote. Returns when all are served.
 */
async function gather(seed: number, leader: Costs, pupil: Costs): Promise<Crowd> {
  const crowd = new Crowd(undefined, seed)
  crowd.isRelayed = true
  crowd.logServer = new LogServer()
  const { world } = crowd
  const random = world.random('ids')
  const newId = (): number => 1 + (random.uint() % 1_000_000)
  const teacher = crowd.join({ id: newId(), costs: leader })
  await world.run(3000)
  const { voters } = await teacher.replica.inspect()
  expect(voters.map((id) => isWitness(ENSEMBLE, id))).toEqual([true])
  const processors = [new Processor(world), new Processor(world)] as const
  for (let i = 0; i < PUPILS; i++) {
    const processor = processors[i % 2 === 0 ? 0 : 1]
    world.after(random.uint() % 3000, null, () => crowd.join({ id: newId(), processor, costs: pupil }))
  }
  await world.run(6000)
  await crowd.until(() => areServed(crowd))
  expect([seed, areServed(crowd)]).toEqual([seed, true])
  return crowd
}

// A link between every two members would take 15.5 dials for each pupil.
test.each([
  { who: 'nobody is', leader: FAST, pupil: FAST, dials: 4, signals: 100 },
  { who: 'the leader is', leader: { signal: 30, connection: 300 }, pupil: FAST, dials: 8, signals: 300 },
  {
    who: 'all are',
    leader: { signal: 10, connection: 100 },
    pupil: { signal: 2, connection: 20 },
    dials: 9,
    signals: 200,
  },
])('if $who slow, a class gets in with at most $dials dials each', async ({ leader, pupil, dials, signals }) => {
  for (let seed = 1; seed <= cases({ ci: 1, nightly: 5 }); seed++) {
    const { counts } = await gather(seed, leader, pupil)
    expect(counts.dials).toBeLessThanOrEqual(dials * PUPILS)
    expect(counts.signals).toBeLessThanOrEqual(signals * PUPILS)
  }
})

test('in a class, a newcomer finds the only member that it can reach, and a lost leader is replaced', async () => {
  const crowd = await gather(1, FAST, FAST)
  const { world, leader } = crowd
  const relay = [...crowd.members.values()].findLast(({ dialing }) => dialing.role === 'relays')
  // The smallest id asks to be dialed, and the largest one dials.
  const paths = new Map([
    [1, leader?.id],
    [2_000_000, leader?.id],
    [2_000_001, relay?.id],
  ])
  crowd.hasPath = (a, b) => (paths.get(a) ?? b) === b && (paths.get(b) ?? a) === a
  const newcomers = [...paths.keys()].map((id) => crowd.join({ id }))
  // The leader's turn comes within 2.4 s. It is full, and names relays for which they wait for 3 s.
  expect(await crowd.until(() => newcomers.slice(0, 2).every(({ serves }) => serves))).toBeLessThan(6500)
  await crowd.until(() => areServed(crowd))
  expect(areServed(crowd)).toBe(true)

  for (const member of [...newcomers, leader]) member?.crash()
  await world.run(world.now + NOTICED_MS)
  expect(await crowd.until(() => areServed(crowd))).toBeLessThan(2000)
})
