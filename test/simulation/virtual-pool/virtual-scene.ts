// Runs a job with files on unequal devices in virtual time, and computes its physical limit.
import { setMaxListeners } from 'node:events'
import { type FileStore, noRoom } from '../../../src/files/store.ts'
import type { AnyTasks, TaskContext } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { Device } from './device.ts'
import { timeOnLine } from './photo-job.ts'
import { addGuests } from './virtual-guests.ts'
import { VirtualPool } from './virtual-pool.ts'
import { storeOfZeros, zeros } from './zero-files.ts'

export interface Participant {
  /** Guests come last in a scene. */
  readonly role: 'working' | 'idle' | 'guest'
  /** Each slot has a core of this speed. */
  readonly speed: number
  readonly slots: number
  /** The uplink in Mbit/s, and the downlink unless `mbitDown` is set. */
  readonly mbit: number
  readonly mbitDown?: number
  /** True for an always-on member in Node. */
  readonly lasting?: boolean
  /** The bytes that its store has for files. By default there is no limit. */
  readonly space?: number
}

export interface Scene {
  /** The first device leads. */
  readonly devices: readonly Participant[]
  /** The position of the device that adds the job and reads its results. */
  readonly origin: number
  /** `map` has inputs of 0.5 to 1.5 times `inputBytes`, and `addAll` has equal ones. */
  readonly call: 'map' | 'addAll'
  readonly roundTrip: number
  readonly items: number
  readonly inputBytes: number
  readonly resultBytes: number
  readonly sharedBytes: number
  /** The handler's mean time at speed 1, and the share by which items deviate from it. */
  readonly ms: number
  readonly spread: number
  /** If this is not 0, all threads wait for a core half of the time, for so long each time. */
  readonly busyMs: number
}

/** All times are in milliseconds. */
export interface SceneResult {
  /** From the call until the origin has the last result. */
  readonly took: number
  /** The time with no idle core or, if that is longer, with no idle line. */
  readonly limit: number
  /** The handlers' time at the origin alone. Infinity if that has no worker. */
  readonly alone: number
  /** When `job.added` resolved. Undefined if that was after the last result. */
  readonly added: number | undefined
  /** All bytes sent, and those of the inputs and results of runs away from the origin. */
  readonly sentBytes: number
  readonly usefulBytes: number
  /** The 95th percentile of the last member's small writes. */
  readonly writeP95: number
  /** The calls of the handler on each device. */
  readonly runs: readonly number[]
}

export type OnRun = (run: { device: number; index: number; start: number; end: number }) => void

const WRITE_EVERY = 333

function limitOf(scene: Scene): Pick<SceneResult, 'limit' | 'alone'> {
  const { devices, items, inputBytes, resultBytes, sharedBytes, ms } = scene
  // All rates are in items per millisecond.
  const coresOf = ({ role, speed, slots, space }: Participant): number =>
    role === 'idle' || space !== undefined ? 0 : (speed * slots) / ms
  const lineOf = (inputMbit: number, resultMbit: number): number =>
    1 / Math.max(timeOnLine(inputBytes, inputMbit), timeOnLine(resultBytes, resultMbit))
  const origin = devices[scene.origin] as Participant
  const helpers = devices
    .filter((_, at) => at !== scene.origin)
    .reduce((sum, one) => sum + Math.min(coresOf(one), lineOf(one.mbitDown ?? one.mbit, one.mbit)), 0)
  const help = Math.min(helpers, lineOf(origin.mbit, origin.mbitDown ?? origin.mbit))
  // The helpers start when the shared value has left the origin once.
  const missed = help * timeOnLine(sharedBytes, origin.mbit)
  return { limit: (items + missed) / (coresOf(origin) + help), alone: items / coresOf(origin) }
}

/** With `hasContent`, files are real Blobs, which can be sent to guests. */
function storeWith(space: number, hasContent: boolean): FileStore {
  const store = storeOfZeros()
  const room = async (): Promise<number> => (await store.list()).reduce((left, { bytes }) => left - bytes, space)
  return {
    ...store,
    room,
    async find(id) {
      const file = await store.find(id)
      return file && hasContent ? { ...file, blob: async () => new Blob([new Uint8Array(file.size)]) } : file
    },
    async draft(id, size, reserve = 0) {
      const missing = size + reserve - (await room())
      if (missing > 0) throw noRoom(missing)
      return store.draft(id, size)
    },
  }
}

export async function runScene(scene: Scene, onRun?: OnRun): Promise<SceneResult> {
  // The tasks of a batch share their signals, and Node would warn of each.
  setMaxListeners(0)
  const { items, inputBytes, resultBytes, sharedBytes, origin } = scene
  const members = scene.devices.filter(({ role }) => role !== 'guest')
  const hasGuests = members.length < scene.devices.length
  const pool = await VirtualPool.open({
    devices: members.length,
    kits: members.map((one) => ({ ...one, store: storeWith(one.space ?? 1e10, hasGuests) })),
    roundTrip: scene.roundTrip,
    voteAtServer: scene.devices.length > 1,
    hasFiles: true,
  })
  const { world, tabs } = pool
  const devices = scene.devices.map(
    ({ mbit, mbitDown = mbit }, at) => tabs[at]?.device ?? new Device(world, mbit, mbitDown),
  )
  const sizeOf = (index: number): number =>
    scene.call === 'addAll' ? inputBytes : Math.round(inputBytes * (0.5 + ((50 + 62 * index) % 101) / 100))
  const runs = devices.map(() => 0)
  let usefulBytes = 0
  let began = 0
  const handlerOn = (device: Device) => {
    const at = devices.indexOf(device)
    const { role, speed } = scene.devices[at] as Participant
    return async (_: unknown, { index = 0 }: TaskContext): Promise<Blob | number> => {
      runs[at] = (runs[at] ?? 0) + 1
      const start = world.now - began
      const ms = scene.ms * (1 + scene.spread * (((index * 37) % 21) / 10 - 1))
      await new Promise<void>((resolve) => device.after(ms / speed, resolve))
      onRun?.({ device: at, index, start, end: world.now - began })
      if (at !== origin) usefulBytes += sizeOf(index) + resultBytes
      if (resultBytes === 0) return 0
      return role === 'guest' ? new Blob([new Uint8Array(resultBytes)]) : zeros(resultBytes)
    }
  }
  const contexts = tabs.map((tab) => ({ tab, context: tab.connect() }))
  const queues = contexts.map(({ context }) => new TaskQueue<AnyTasks>(context, 'job'))
  for (const [at, queue] of queues.entries()) {
    const { role, slots } = members[at] as Participant
    if (role === 'working') await pool.until(queue.worker({ work: handlerOn(devices[at] as Device) }, { slots }))
  }
  if (hasGuests) await addGuests(pool, devices.slice(members.length), handlerOn)

  const { client } = (contexts.at(-1) as (typeof contexts)[number]).context
  await pool.until(client.create('/small', null))
  await world.run(world.now + 1000)
  const writes: number[] = []
  const write = (): void => {
    const at = world.now
    void client.setData('/small', null).then(() => writes.push(world.now - at))
    world.after(WRITE_EVERY, null, write)
  }
  write()
  if (scene.busyMs > 0) for (const device of devices) device.makeBusy(scene.busyMs)

  began = world.now
  const sent = (): number => devices.reduce((sum, device) => sum + device.sent, 0)
  const sentBefore = sent()
  const inputs = Array.from({ length: items }, (_, index) => zeros(sizeOf(index)))
  const queue = queues[origin] as TaskQueue<AnyTasks>
  let added: number | undefined
  const map = async (): Promise<void> => {
    const job = await queue.map('work', inputs, { id: 'job', ...(sharedBytes > 0 && { shared: zeros(sharedBytes) }) })
    void job.added.then(() => {
      added = world.now - began
    })
    let results = 0
    for await (const _ of job) if (++results === items) return
    throw new Error(`The job has only ${results} results.`)
  }
  const addAll = async (): Promise<unknown> =>
    (await queue.addAll(inputs.map((input) => ({ name: 'work', input })))).result()
  await pool.until(scene.call === 'map' ? map() : addAll())
  const writeP95 = writes.sort((a, b) => a - b)[Math.floor(0.95 * writes.length)] ?? 0
  const took = world.now - began
  return { ...limitOf(scene), took, added, sentBytes: sent() - sentBefore, usefulBytes, writeP95, runs }
}
