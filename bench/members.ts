import { execFileSync, type StdioOptions } from 'node:child_process'
import { TIMES } from '../src/base/limits.ts'
import { DIALING } from '../src/mesh/dialing-limits.ts'
import { Crowd, type Member, NOTICED_MS } from '../test/simulation/crowd.ts'

const WRITES = 100
/** The argument of a process that makes one row of the table. */
const ROW = '--row'
/** The argument for crashes only. */
const CRASHES = 'crashes'

/** An ensemble whose members all come within `within` milliseconds, and how long that takes. */
async function gather(count: number, within: number): Promise<{ readonly crowd: Crowd; readonly served: number }> {
  const crowd = new Crowd()
  const { world } = crowd
  crowd.join()
  await crowd.until(() => crowd.leader !== undefined)
  for (let i = 1; i < count; i++) world.after((within * i) / count, null, () => crowd.join())
  await world.run(world.now + within)
  const served = await crowd.until(() => crowd.members.size === count && crowd.all(({ serves }) => serves))
  // By then they have closed the links that they do not need.
  await world.run(world.now + 2 * DIALING.steady)
  return { crowd, served }
}

/** Crashes a member. Returns the milliseconds until all others are served again. */
async function overAfter(crowd: Crowd, victim: Member | undefined): Promise<number> {
  const { world } = crowd
  victim?.crash()
  // The others notice it only later.
  await world.run(world.now + NOTICED_MS)
  return NOTICED_MS + (await crowd.until(() => crowd.leader !== undefined && crowd.all(({ serves }) => serves)))
}

/** By then another member has the vote of one that crashed, and links have settled. */
const settle = ({ world }: Crowd): Promise<void> => world.run(world.now + TIMES.evictAfter + 2 * DIALING.steady)

/** One row: how an ensemble does whose members all come within `within` milliseconds. */
async function row(
  count: number,
  within: number,
): Promise<{ readonly served: number; readonly took: number; readonly perWrite: number; readonly over: number[] }> {
  const { crowd, served } = await gather(count, within)
  const { world } = crowd
  const last = [...crowd.members.values()].at(-1) as Member
  const client = last.client()
  /** How long it takes until all members have applied a write of the last page. */
  const reach = async (): Promise<number> => {
    let zxid = Number.POSITIVE_INFINITY
    client.setData('/', 'x').then(
      ({ mzxid }) => {
        zxid = mzxid
      },
      () => undefined,
    )
    return crowd.until(() => crowd.all(({ server }) => server.applied >= zxid))
  }
  await reach()
  const took = await reach()
  const messages = async (writes: number): Promise<number> => {
    const before = crowd.sentByLeader
    for (let i = 0; i < writes; i++) world.after(i * 90, null, () => void client.setData('/', 'x').catch(() => null))
    await world.run(world.now + 90 * WRITES)
    return crowd.sentByLeader - before
  }
  const idle = await messages(0)
  const perWrite = ((await messages(WRITES)) - idle) / WRITES
  const leaderOver = await overAfter(crowd, crowd.leader)
  await settle(crowd)
  const relayOver = await overAfter(crowd, crowd.largestRelay)
  await settle(crowd)
  const unserved = await goneWithin(crowd, within)
  return { served, took, perWrite, over: [leaderOver, relayOver, unserved] }
}

/**
 * Closes half of the pages, in any order. Returns for how long one of the others was not served, at
 * most.
 */
async function goneWithin(crowd: Crowd, within: number): Promise<number> {
  const { world, members } = crowd
  const random = world.random('gone')
  const order = [...members.values()].map((member) => ({ member, draw: random.uint() })).sort((a, b) => a.draw - b.draw)
  const going = order.slice(0, Math.floor(order.length / 2))
  crowd.unserved = 0
  for (const [i, { member }] of going.entries()) world.after((within * i) / going.length, null, () => member.close())
  await world.run(world.now + within + NOTICED_MS)
  await crowd.until(() => crowd.leader !== undefined && crowd.all(({ serves }) => serves))
  for (const member of members.values()) member.servedAgain()
  return crowd.unserved
}

/** For how long the crash of the leader is noticed, and then that of the largest relay. */
async function crashes(count: number): Promise<readonly number[]> {
  const { crowd } = await gather(count, 1000)
  const leaderOver = await overAfter(crowd, crowd.leader)
  await settle(crowd)
  return [leaderOver, await overAfter(crowd, crowd.largestRelay)]
}

const HEAD = [
  'members',
  'come and go within',
  'all served after',
  'a write reaches all in',
  'messages of the leader',
  'crash of the leader over',
  'of a relay',
  'not served while half go',
]

const rowOf = (cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`
const inSeconds = (milliseconds: number): string => `${(milliseconds / 1000).toFixed(1)} s`

/** Makes one row in a process of its own, with enough memory for a thousand replicas. */
function printRow(...given: readonly (string | number)[]): void {
  const args = [...process.execArgv, '--max-old-space-size=12000', 'bench/main.ts', 'members', ROW]
  const stdio: StdioOptions = ['ignore', 'pipe', 'inherit']
  const output = execFileSync(process.execPath, [...args, ...given.map(String)], { stdio })
  console.log(String(output).split('\n')[0])
}

/**
 * `npm run bench -- members 10 100`: ensembles of so many members in virtual time, with the
 * product's replicas and its choice of links. Processors and disks take no time. `members crashes
 * 1000` shows only for how long crashes are noticed, which takes a third of the time.
 */
export async function benchMembers(): Promise<void> {
  const [first, ...rest] = process.argv.slice(3)
  if (first === ROW && rest[0] === CRASHES) {
    const [, count = 0] = rest.map(Number)
    return console.log(rowOf([count, ...(await crashes(count)).map(inSeconds)]))
  }
  if (first === ROW) {
    const [count = 0, within = 0] = rest.map(Number)
    const { served, took, perWrite, over } = await row(count, within)
    const cells = [count, `${within / 1000} s`, inSeconds(served), `${Math.round(took)} ms`, Math.round(perWrite)]
    return console.log(rowOf([...cells, ...over.map(inSeconds)]))
  }
  if (first === CRASHES) {
    console.log(`${rowOf(['members', 'crash of the leader over', 'of a relay'])}\n|${' --- |'.repeat(3)}`)
    for (const count of rest) printRow(CRASHES, count)
    return
  }
  console.log(`${rowOf(HEAD)}\n|${' --- |'.repeat(HEAD.length)}`)
  for (const count of first === undefined ? [10, 100, 300, 1000] : [first, ...rest])
    for (const within of [1000, 60_000]) printRow(count, within)
}
