// The options of the recipes that share values, and of the nodes below them.
import type { Keeper } from '../../../../src/index.ts'
import { describeError } from '../trace.ts'
import {
  ABORTED,
  abortsAt,
  type Case,
  follow,
  Made,
  MINUTE,
  numbers,
  type Options,
  type Scene,
  SIGNALS,
  timed,
  vary,
  watchSignal,
} from './parts.ts'

const text = (data: Uint8Array | null | undefined): string | null => (data ? new TextDecoder().decode(data) : null)

/** Makes the call on a cell that has no value, then has its first one, and then has its second. */
const onCells =
  (call: (keeper: Keeper, name: string, options: Options) => Promise<unknown>): Scene =>
  async (world, options) => {
    const { keeper } = await world.open()
    for (const writes of numbers(3)) {
      const name = `cell${writes}`
      for (const at of numbers(writes)) await keeper.cell(name).set(at)
      const outcome = await call(keeper, name, options).then(() => 'done', describeError)
      const now = await keeper.cell(name).get()
      world.trace.set(name, [outcome, now?.value, now?.version])
    }
  }

const ids: Scene = async (world, options) => {
  for (const _ of numbers(2)) {
    const generator = (await world.open()).keeper.ids('i', options)
    for (const _ of numbers(3)) world.trace.append('ids', await generator.next())
  }
}

const joining: Scene = async (world, { data, ...options }) => {
  for (const at of numbers(2)) {
    const { keeper } = await world.open()
    await timed(world, `call ${at}`, async () => (await keeper.membership('g').join(data, options)).id === 'ann')
    world.trace.append(
      'members',
      (await keeper.membership('g').members()).map((member) => text(member.data)),
    )
  }
}

const present: Scene = async (world, { data, ...options }) => {
  const { keeper } = await world.open()
  await world.until(1000)
  await timed(world, 'the call', async () =>
    watchSignal(world, 'the end', (await keeper.presence('/p', data, options)).signal),
  )
  for (const time of [2000, 4000]) {
    await world.until(time)
    await world.trace.outcome(
      `data at ${time}`,
      keeper.getData('/p').then((node) => text(node.data)),
    )
  }
}

const offering: Scene = async (world, options) => {
  const { keeper } = await world.open()
  follow(
    world,
    'instances',
    () => keeper.services.watch('s'),
    (list) => list.map(({ id, payload }) => [id === 'a', payload]),
  )
  await world.until(1000)
  await timed(world, 'the call', () => keeper.services.offer('s', { port: 1 }, options).then(() => {}))
  await world.until(5000)
}

const providing: Scene = async (world, options) => {
  const { keeper } = await world.open()
  for (const id of ['a', 'b', 'c']) await keeper.services.offer('s', null, { id })
  const provider = await keeper.services.provider('s', options)
  const pick = (when: string): void => {
    const picks = [0.1, 0.9, 0.9, 0.5].map((fraction) => {
      world.fraction = fraction
      return provider.pick()?.id
    })
    world.trace.set(`picks ${when}`, picks.join())
  }
  pick('at first')
  await world.until(4000)
  await keeper.services.offer('s', null, { id: 'd' })
  await world.until(5000)
  for (const failures of [1, 2, 3]) {
    provider.failed({ id: 'a' })
    pick(`after ${failures} failures`)
  }
  for (const ms of [9900, 10_100, 29_900, 30_100]) {
    await world.until(5000 + ms)
    pick(`${ms} ms later`)
  }
  // Only failures within `downFor` of each other add up.
  for (const time of [40_000, 70_100, 100_000]) {
    await world.until(time)
    provider.failed({ id: 'b' })
    pick(`after a failure at ${time}`)
  }
  // The time of being down counts from the last failure.
  for (const time of [129_900, 130_100]) {
    await world.until(time)
    pick(`at ${time}`)
  }
}

const putting: Scene = async (world, options) => {
  const queue = (await world.open()).keeper.plainQueue('p')
  for (const priority of [501, 500, 499]) await queue.put(String(priority), { priority })
  await queue.put('subject', options)
  await queue.put('later', { priority: 500 })
  for (const _ of numbers(5)) {
    const { data, priority } = await queue.take()
    world.trace.append('items', [text(data), priority])
  }
}

/** A reader pauses during `changes` writes. Its buffer also has room for its two initial events. */
const lagging =
  (changes: number): Scene =>
  async (world, options) => {
    const { keeper } = await world.open()
    await keeper.create('/c')
    const events = (await keeper.cache('/c').ready()).events(options)
    while ((await events.next()).value?.type !== 'ready');
    await Promise.all(numbers(changes).map((at) => keeper.create(`/c/${at}`)))
    await world.until(1000)
    follow(
      world,
      'events',
      () => events,
      ({ type }) => type,
    )
    await world.time.sleep(1000)
  }

const creating: Scene = async (world, { data, ...options }) => {
  const { keeper } = await world.open()
  const owner = (await world.open()).keeper
  for (const [at, path] of ['/node', '/node', '/missing/node'].entries())
    await timed(world, `call ${at}`, async () => (await owner.create(path, data, options)).path.replace(/\d{10}$/, 'N'))
  await world.trace.outcome(
    'data',
    keeper.getData('/node').then((node) => text(node.data)),
  )
  await owner.close()
  for (const time of [1000, 5 * MINUTE]) {
    await world.until(time)
    world.trace.append('exists', (await keeper.exists('/node')) !== null)
  }
}

/** Makes a call on a node with the version 1, which then changes. */
const onNode =
  (call: (keeper: Keeper, options: Options) => Promise<unknown>): Scene =>
  async (world, options) => {
    const { keeper } = await world.open()
    await keeper.create('/node')
    await keeper.setData('/node', 'first')
    await timed(world, 'the call', () => call(keeper, options).then(() => {}))
    await world.until(1000)
    await keeper.delete('/node').catch(() => {})
    await world.until(2000)
  }

const ephemerals: Scene = async (world, { prefix }) => {
  const { keeper } = await world.open()
  for (const path of ['/a', '/b']) await keeper.create(path, null, { mode: 'ephemeral' })
  world.trace.set('paths', (await keeper.getEphemerals(prefix)).toSorted())
}

const WATCH = new Made('a watch', (world) => (event: { type: string }) => world.mark(event.type))
const VERSIONS = { ifVersion: [0, 1, 2, -1], version: [0, 1] }
const NODE_VERSIONS = { ifVersion: [2, 1, 0, -1], version: [2, 1, 0] }
const acl = [{ scheme: 'world', id: 'anyone', permissions: ['admin'] }] as const

export const VALUES: readonly Case[] = [
  ...vary(
    'Cell.set',
    { cells: onCells((keeper, name, options) => keeper.cell(name).set('new', options)) },
    {
      ifVersion: [...VERSIONS.ifVersion, null],
      version: [...VERSIONS.version, null],
    },
  ),
  ...vary('Cell.delete', { cells: onCells((keeper, name, options) => keeper.cell(name).delete(options)) }, VERSIONS),
  ...vary('Cell.delete', { number: onCells((keeper, name) => keeper.cell(name).delete(1)) }),
  ...vary('Keeper.ids', { ids }, { block: [2, 1] }),
  ...vary('Group.join', { joining }, { data: ['Ann', ''], id: ['ann'] }),
  ...vary('Keeper.presence', { present }, { data: ['Ann'], signal: SIGNALS }),
  ...vary('Services.offer', { offering }, { id: ['a'], signal: [abortsAt(3000), ABORTED] }),
  ...vary(
    'Services.provider',
    { providing },
    {
      strategy: ['random', 'sticky', 'roundRobin'],
      failures: [1, 3, 4],
      downFor: [10_000],
      signal: [abortsAt(3000)],
    },
  ),
  ...vary('PlainQueue.put', { putting }, { priority: [499, 0, 999] }),
  ...vary('Cache.events', { lagging: lagging(8) }, { buffer: [2, 5, 6] }),
  ...vary('Cache.events', { full: lagging(4098), overfull: lagging(4099) }),
  ...vary(
    'Keeper.create',
    { creating },
    {
      data: ['text'],
      mode: ['ephemeral', 'persistent', 'persistentSequential', 'container'],
      acl: [acl],
      parents: [true],
      ifMissing: [true],
    },
  ),
  ...vary('Keeper.create', { creating }, { ttl: [5000] }, { base: { mode: 'persistentWithTtl', ttl: 60 * MINUTE } }),
  ...vary('Keeper.delete', { node: onNode((keeper, options) => keeper.delete('/node', options)) }, NODE_VERSIONS),
  ...vary('Keeper.setData', { node: onNode((keeper, options) => keeper.setData('/node', '', options)) }, NODE_VERSIONS),
  ...vary('Keeper.setAcl', { node: onNode((keeper, options) => keeper.setAcl('/node', acl, options)) }, NODE_VERSIONS),
  ...(['exists', 'getData', 'getChildren'] as const).flatMap((call) =>
    vary(`Keeper.${call}`, { node: onNode((keeper, options) => keeper[call]('/node', options)) }, { watch: [WATCH] }),
  ),
  ...vary('Keeper.getEphemerals', { ephemerals }, { prefix: ['/a'] }),
]
