// Rows of the table "Several devices" in docs/reference/disasters.md that need nothing of a browser.
// test/browser/several-devices.spec.ts has the others.
// @module-tag full
import { randomBytes } from 'node:crypto'
import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { Keeper, KeeperOpenOptions, OwnCopy, TaskType } from '../../../src/index.ts'
import { Gateway } from '../../../src/node/index.ts'
import { RUNS_ALONE } from '../../fixtures/alone.ts'
import { childrenOf, Device, HERE, SECRET, Server, settled, write } from './networked-devices.ts'
import { closedLater, folder } from './node-devices.ts'

/** A test waits this many milliseconds to show that something does not happen. */
const WATCHED_MS = 3000
/** This is more than all other data of a test, so the server's size shows when it has arrived. */
const MARKER_BYTES = 100_000

const twoKeepers = async (server: Server): Promise<[Keeper, Keeper]> => [
  await (await Device.at(server)).open(),
  await (await Device.at(server)).open(),
]

/** True if the only vote is at none of these keepers. */
async function isVoteAtServer(...keepers: readonly Keeper[]): Promise<boolean> {
  const all = await Promise.all(keepers.map((keeper) => keeper.inspect()))
  const [voter, ...more] = all[0]?.voters ?? []
  return more.length === 0 && !all.some(({ replica }) => replica === voter)
}

/** Waits until the server has stored all that was written so far. */
async function stored(server: Server, keeper: Keeper): Promise<void> {
  const { bytes } = server.health.kept
  await keeper.create('/marker-', randomBytes(MARKER_BYTES), { mode: 'persistentSequential' })
  await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(bytes + MARKER_BYTES)
}

/** Opens a keeper that has no quorum, and returns a function that reads its copy of the root. */
function openAlone(device: Device, options: Partial<KeeperOpenOptions> = {}) {
  const over = new AbortController()
  let copy: OwnCopy | undefined
  const onCopy = (latest: OwnCopy): void => {
    copy = latest
  }
  const opening = device.open({ ...options, signal: over.signal, onCopy })
  const ended = opening.catch(() => undefined)
  onTestFinished(async () => {
    over.abort()
    await ended
  })
  return { opening, children: async () => (await copy?.getChildren('/'))?.children }
}

test('the leading device is closed while the server has the vote: the other one keeps writing', async () => {
  const [ann, bob] = await twoKeepers(await Server.startStoring())
  await expect.poll(() => isVoteAtServer(ann, bob)).toBe(true)
  await settled([ann, bob], 1)
  const [leader, other] = (await ann.inspect()).role === 'leading' ? [ann, bob] : [bob, ann]
  await leader.create('/last')
  await leader.close()
  await write(other, '/next')
  await expect.poll(() => isVoteAtServer(other)).toBe(true)
  expect(await childrenOf(other, '/')).toEqual(expect.arrayContaining(['last', 'next']))
})

test('a device that opens while an unreachable one leads emits NoQuorum only when a new leader is overdue', async () => {
  // Without relayed links and WebRTC, the devices reach only the server.
  const server = await Server.startStoring({ linkBytesPerSecond: 0 })
  const [laptop, phone] = [await Device.at(server), await Device.at(server)]
  const ann = await laptop.open()
  await ann.invitation()
  await expect.poll(() => isVoteAtServer(ann)).toBe(true)
  await ann.close()
  await (await phone.open()).close()
  await laptop.open()

  const began = performance.now()
  const waits: { readonly message: string; readonly after: number }[] = []
  openAlone(phone, {
    onNotice: ({ code, message }) => {
      if (code === 'NoQuorum' || code === 'Starting') waits.push({ message, after: performance.now() - began })
    },
  })
  await expect.poll(() => waits[0]?.message).toContain('another page writes with it')
  expect(waits[0]?.after).toBeGreaterThanOrEqual(5000)
})

test('the folder of a server without a vote is lost, or restored: nothing waits, and the devices fill it', async () => {
  const server = await Server.startStoring()
  const devices = [await Device.at(server, { webRtc: true }), await Device.at(server, { webRtc: true })] as const
  const ann = await devices[0].open({ keepVote: true })
  const bob = await devices[1].open({ keepVote: true })
  await expect.poll(async () => (await bob.inspect()).links.map(({ route }) => route)).toEqual(['direct'])
  await ann.create('/before')
  await expect.poll(() => server.health.kept.ensembles).toBe(1)

  const backup = join(folder(), 'backup')
  await server.stop()
  cpSync(server.keep, backup, { recursive: true })
  await bob.create('/without-a-server')
  await server.resume()
  await bob.create('/between')
  await server.loseFolder()
  expect(server.health.kept.ensembles).toBe(0)
  await bob.create('/after')
  await expect.poll(() => server.health.kept.ensembles).toBe(1)
  expect(await isVoteAtServer(ann, bob)).toBe(false)

  await server.stop()
  rmSync(server.keep, { recursive: true })
  renameSync(backup, server.keep)
  await server.resume()
  await ann.create('/last')
  await stored(server, ann)
  expect(await isVoteAtServer(ann, bob)).toBe(false)
  for (const device of devices) device.disconnect()
  // A device that was never there reads what the server has.
  const { children } = openAlone(await Device.at(server))
  await expect.poll(children).toEqual(expect.arrayContaining(['before', 'between', 'after', 'last']))
})

test('devices that take turns read what the other one has saved, also after the server has restarted', async () => {
  const server = await Server.startStoring()
  const [laptop, phone] = [await Device.at(server), await Device.at(server)]
  const ann = await laptop.open({ keepVote: true })
  const bob = await phone.open({ keepVote: true })
  await bob.create('/of-both')
  phone.disconnect()
  await bob.close()
  await ann.create('/while-bob-is-away')
  await stored(server, ann)
  await server.stop()
  await server.resume()
  await ann.create('/after-the-restart')
  await stored(server, ann)
  laptop.disconnect()
  await ann.close()

  const alone = openAlone(phone, { keepVote: true })
  const all = ['of-both', 'while-bob-is-away', 'after-the-restart']
  await expect.poll(alone.children).toEqual(expect.arrayContaining(all))
  const annAgain = await laptop.open({ keepVote: true })
  await (await alone.opening).create('/last')
  expect(await childrenOf(annAgain, '/')).toEqual(expect.arrayContaining([...all, 'last']))
  const notices = [...laptop.notices, ...phone.notices]
  expect(notices.filter((one) => !/^(NoQuorum|Starting|Over|LinkFailed)/.test(one))).toEqual([])
})

test('the server stores no log for keepers without a secret', async () => {
  const server = await Server.startStoring()
  const keeper = await (await Device.at(server)).open({ secret: null })
  await keeper.create('/notes')
  await sleep(WATCHED_MS)
  expect(server.health.kept).toEqual({ ensembles: 0, bytes: 0 })
})

test('a full server returns the vote to a device, both keep writing, and nothing is lost', async () => {
  const server = await Server.startStoring({ keepBytesPerEnsemble: 400_000 })
  const [laptop, phone] = [await Device.at(server), await Device.at(server)]
  const keepers = [await laptop.open(), await phone.open()] as const
  await expect.poll(() => isVoteAtServer(...keepers)).toBe(true)
  await keepers[0].create('/notes')
  await Promise.all(
    keepers.map(async (keeper, at) => {
      for (let n = 0; n < 60; n++) await keeper.create(`/notes/${at}-${n}`, randomBytes(5000))
    }),
  )
  await expect.poll(() => isVoteAtServer(...keepers)).toBe(false)
  await settled(keepers, 1)
  for (const keeper of keepers) expect(await childrenOf(keeper, '/notes')).toHaveLength(120)
  await expect
    .poll(() => [...laptop.notices, ...phone.notices])
    .toContainEqual(expect.stringMatching(/^NotKept: The signaling server .* has no more room for this ensemble/))
})

async function startGateway(server: Server, data: string, create: 'always' | 'never' = 'never'): Promise<Gateway> {
  const ensemble = { name: 'home', secret: SECRET, signal: [server.url], create }
  return closedLater(await Gateway.start({ listen: HERE, data, ensemble }))
}

test('tasks are dispatched while a gateway leads', async () => {
  const server = await Server.start()
  const gateway = await startGateway(server, folder(), 'always')
  const queue = (await (await Device.at(server)).open()).queue<{ twice: TaskType<number, number> }>('sums')
  await queue.worker({ twice: (n) => 2 * n })
  expect(await (await queue.add('twice', 21)).result()).toBe(42)
  expect((await gateway.inspect()).role).toBe('leading')
})

describe.each([
  ['stores no logs', () => Server.start()],
  ['stores logs', () => Server.startStoring()],
])('beside a gateway, and a signaling server that %s', (_, startServer) => {
  test('two devices and the gateway vote, and both devices go together: the gateway waits for one', async () => {
    const server = await startServer()
    const devices = [await Device.at(server), await Device.at(server)] as const
    const keepers = [await devices[0].open(), await devices[1].open()] as const
    const gateway = await startGateway(server, folder())
    await settled(keepers, 3)
    await keepers[0].create('/before')
    for (const device of devices) device.disconnect()
    const closed = Promise.all(keepers.map((keeper) => keeper.close()))
    await expect.poll(async () => (await gateway.inspect()).role).toBe('looking')
    await Promise.all([closed, sleep(WATCHED_MS)])
    expect((await gateway.inspect()).role).toBe('looking')
    const back = await devices[0].open()
    await write(back, '/after')
    expect(await childrenOf(back, '/')).toContain('before')
  })

  test('the gateway has the only vote, and stops: the device reads, and writes when it is back', async () => {
    const server = await startServer()
    const keeper = await (await Device.at(server)).open()
    await keeper.create('/before')
    const data = folder()
    const first = await startGateway(server, data)
    await expect.poll(async () => (await first.inspect()).role).toBe('leading')
    expect((await first.inspect()).voters).not.toContain((await keeper.inspect()).replica)
    await first.close()
    await expect(keeper.create('/too-soon', '', { signal: AbortSignal.timeout(WATCHED_MS) })).rejects.toThrow()
    expect((await keeper.getChildren('/')).children).toContain('before')
    const second = await startGateway(server, data)
    const began = performance.now()
    await write(keeper, '/after')
    if (RUNS_ALONE) expect(performance.now() - began).toBeLessThan(15_000)
    await keeper.close()
    await sleep(WATCHED_MS)
    expect(await second.inspect()).toMatchObject({ role: 'leading', serving: true })
  })
})
