// The options of locks, semaphores, elections, partitions and leases.
import type { Keeper } from '../../../../src/index.ts'
import { OWN } from '../trace.ts'
import type { World } from '../world.ts'
import {
  ABORTED,
  abortsAt,
  type Case,
  HOUR,
  MINUTE,
  numbers,
  type Options,
  type Scene,
  SIGNALS,
  timed,
  vary,
  watchSignal,
} from './parts.ts'

type Held = { readonly signal: AbortSignal } | null
/** Holds something for as long as `inside` runs. */
type Take = (keeper: Keeper, options: Options, inside: (held: Held) => Promise<unknown>) => Promise<unknown>

const using =
  (acquire: (keeper: Keeper, options: Options) => Promise<Held & { release(): Promise<void> }>): Take =>
  async (keeper, options, inside) => {
    const held = await acquire(keeper, options)
    return inside(held).finally(() => held.release())
  }

const TAKES = {
  'Locks.request': (keeper, options, inside) => keeper.locks.request('a', options, inside),
  'Locks.acquire': using((keeper, options) => keeper.locks.acquire('a', options)),
  'Locks.acquireAll': using((keeper, options) => keeper.locks.acquireAll(['b', 'a'], options)),
  'Semaphore.request': (keeper, options, inside) => keeper.semaphore('s', 3).request(options, inside),
  'Semaphore.acquire': using((keeper, options) => keeper.semaphore('s', 3).acquire(options)),
  'Election.lead': (keeper, options, inside) => keeper.election('e').lead(inside, options),
} satisfies Record<string, Take>

function hold(world: World, name: string, take: Take, keeper: Keeper, options: Options, ms: number): void {
  const inside = async (held: Held): Promise<string> => {
    if (held === null) return 'not available'
    world.mark(`grants to ${name}`)
    watchSignal(world, `the signal of ${name}`, held.signal)
    await world.time.sleep(ms)
    return 'held'
  }
  void timed(world, `the call of ${name}`, () => take(keeper, options, inside))
}

/** The subject asks between a holder and a later request, which have the options `ofOthers`. */
const contended =
  (take: Take, ofOthers: Options): Scene =>
  async (world, options) => {
    const open = async (): Promise<Keeper> => (await world.open('laptop', 'client')).keeper
    const end = Object.keys(options).length === 0 ? 2 * HOUR : 10_000
    hold(world, 'the first', take, await open(), ofOthers, end)
    await world.until(1000)
    hold(world, 'the subject', take, await open(), options, 4000)
    await world.until(2000)
    hold(world, 'the last', take, await open(), ofOthers, 1500)
    await world.untilMuchLater(end - 1000)
    await world.until(end + 10_000)
  }

const free =
  (take: Take): Scene =>
  async (world, options) => {
    const { keeper } = await world.open()
    await world.until(1000)
    hold(world, 'the subject', take, keeper, options, 4000)
    await world.until(10_000)
  }

/** The connection breaks briefly, then for most of a session timeout, and then the page closes. */
const interrupted =
  (take: Take, role: 'member' | 'client'): Scene =>
  async (world, options) => {
    const page = await world.open('laptop', role)
    hold(world, 'the subject', take, page.keeper, options, HOUR)
    await world.until(5500)
    page.disconnect(300)
    await world.until(20_500)
    page.disconnect(0.8 * page.keeper.sessionTimeout)
    await world.until(MINUTE)
    await page.keeper.close()
    await world.time.sleep(1000)
  }

const rejoining =
  (ending: 'returns' | 'throws'): Scene =>
  async (world, options) => {
    const { keeper } = await world.open()
    const stop = new AbortController()
    const term = async (): Promise<string> => {
      world.mark('terms')
      if (world.trace.count('terms') === 10) stop.abort()
      await world.time.sleep(200)
      if (ending === 'throws') throw new Error(`${OWN}cannot connect`)
      return 'value'
    }
    await timed(world, 'the call', () => keeper.election('e').lead(term, { signal: stop.signal, ...options }))
  }

const named: Scene = async (world, options) => {
  const { keeper } = await world.open()
  const id = await keeper.election('e', options).lead(async () => (await keeper.election('e').leader())?.id)
  world.trace.set('leader', id?.replace(/^(0x)?[0-9a-f]{8,}$/, 'generated'))
}

const revoking =
  (holdFor: number): Scene =>
  async (world, options) => {
    const { keeper } = await world.open()
    const held = await keeper.locks.acquire('a')
    watchSignal(world, 'the request to release', held.asked)
    watchSignal(world, 'the loss', held.signal)
    await world.until(1000)
    void timed(world, 'the call', () => keeper.locks.revoke('a', options))
    await world.until(holdFor)
    await held.release()
    await world.until(holdFor + 10_000)
  }

const querying: Scene = async (world, { name }) => {
  const { keeper } = await world.open()
  for (const lock of ['a', 'b', 'a']) {
    keeper.locks.acquire(lock).catch(() => {})
    await world.time.sleep(100)
  }
  const { held, pending } = await keeper.locks.query(name)
  world.trace.set(
    'locks',
    [held, pending].map((list) => list.map((one) => `${one.name} ${one.mode}`).sort()),
  )
}

const partitioning: Scene = async (world, options) => {
  const items = numbers(8).map((at) => `item${at}`)
  const owners: Record<string, string> = {}
  for (const [name, own] of Object.entries({ other: { id: 'other' }, subject: options })) {
    const { keeper } = await world.open()
    const work = ({ item }: { item: string }): void => void Object.assign(owners, { [item]: name })
    void timed(world, `the call of the ${name}`, () => keeper.partition('p', items).run(work, own))
  }
  for (const time of [2000, 6000]) {
    await world.until(time)
    world.trace.append('owners', { ...owners })
  }
}

const leasing: Scene = async (world, options) => {
  for (const time of [1000, 3000, 5800, 6200, 12_000]) {
    const { keeper } = await world.open()
    await world.until(time)
    await timed(world, `the call at ${time}`, async () => {
      const lease = await keeper.leases.obtain('l', 5000, options)
      return lease && [lease.holder === 'desk', Math.round((lease.until - world.time.wallTime()) / 100)]
    })
  }
}

const WAITS = { timeout: [3000, 0, Infinity], signal: [...SIGNALS, abortsAt(12_000)] }
const SHARED = { mode: 'shared' }

export const HOLDS: readonly Case[] = [
  ...(['Locks.request', 'Locks.acquire', 'Locks.acquireAll'] as const).flatMap((call) => [
    ...vary(
      call,
      { contended: contended(TAKES[call], SHARED) },
      { ...WAITS, mode: ['shared', 'exclusive'], steal: [true, false] },
    ),
    ...vary(call, { exclusive: contended(TAKES[call], {}) }, {}, { base: SHARED }),
  ]),
  ...(['Semaphore.request', 'Semaphore.acquire'] as const).flatMap((call) => [
    ...vary(call, { contended: contended(TAKES[call], { permits: 3 }) }, WAITS),
    ...vary(call, { sharing: contended(TAKES[call], { permits: 1 }) }, { permits: [2, 3, 1] }),
  ]),
  ...vary('Locks.request', { taken: contended(TAKES['Locks.request'], SHARED) }, { ifAvailable: [true, false] }),
  ...vary(
    'Semaphore.request',
    { taken: contended(TAKES['Semaphore.request'], { permits: 3 }) },
    { ifAvailable: [true, false] },
  ),
  ...(['Locks.request', 'Semaphore.request'] as const).flatMap((call) =>
    [{ ifAvailable: true }, { timeout: 1000 }, { timeout: 0 }].flatMap((base) =>
      vary(call, { free: free(TAKES[call]) }, {}, { base }),
    ),
  ),
  ...Object.entries(TAKES).flatMap(([call, take]) => [
    ...vary(
      call,
      { member: interrupted(take, 'member'), client: interrupted(take, 'client') },
      { lossPolicy: ['lost', 'suspended'] },
    ),
  ]),
  ...vary('Election.lead', { contended: contended(TAKES['Election.lead'], {}) }, { signal: WAITS.signal }),
  ...vary(
    'Election.lead',
    { returning: rejoining('returns'), throwing: rejoining('throws') },
    { rejoin: [true, false] },
  ),
  ...vary('Keeper.election', { named }, { id: ['page A'] }),
  ...vary('Locks.revoke', { revoking: revoking(8000) }, { reason: ['maintenance'], grace: [3000, 0, 20_000] }),
  ...vary('Locks.revoke', { revoking: revoking(8000) }, { signal: SIGNALS }, { base: { grace: 5000 } }),
  ...vary('Locks.query', { querying }, { name: ['b', 'unknown'] }),
  ...vary(
    'Partition.run',
    { partitioning },
    { id: ['second'], signal: [abortsAt(3000), ABORTED] },
    { base: { id: 'first' } },
  ),
  ...vary('Leases.obtain', { leasing }, { holder: ['desk'] }),
]
