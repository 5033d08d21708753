import type { AnyTasks } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import {
  idealOf,
  PHOTO_BYTES,
  PHOTO_MS,
  type PhotoJob,
  type PhotoResult,
  RESULT_BYTES,
  timeOnLine,
} from './photo-job.ts'
import { type PoolShape, VirtualPool } from './virtual-pool.ts'
import { zeros } from './zero-files.ts'

type Shape = PoolShape & { readonly mbit: number }

async function openQueues(shape: Shape) {
  const pool = await VirtualPool.open({ ...shape, hasFiles: true })
  const members = pool.tabs.map((tab) => ({ device: tab.device, queue: new TaskQueue<AnyTasks>(tab.connect(), 'job') }))
  const [origin] = members
  if (origin === undefined) throw new Error('A pool needs a device.')
  await pool.until(origin.queue.configure({}))
  return { pool, world: pool.world, members, origin }
}

/** The leader's tab adds the photos, and each worker has one slot. */
export async function runVirtualPhotos(job: Shape & PhotoJob): Promise<PhotoResult> {
  const { pool, world, members, origin } = await openQueues(job)
  let ranAtOrigin = 0
  const opening = members.slice(job.worksAtOrigin ? 0 : 1).map(({ device, queue }) =>
    queue.worker({
      async shrink(_, { signal }) {
        if (device === origin.device) ranAtOrigin++
        await device.compute(PHOTO_MS, signal)
        return zeros(RESULT_BYTES)
      },
    }),
  )
  await pool.until(Promise.all(opening))
  await world.run(world.now + 300 + 2 * job.roundTrip)
  const began = world.now
  const items = Array.from({ length: job.photos }, () => ({ name: 'shrink', input: zeros(PHOTO_BYTES) }))
  await pool.until(origin.queue.addAll(items).then((batch) => batch.result()))
  const left = origin.device.sentOfFiles / (job.photos * PHOTO_BYTES)
  return { ideal: idealOf(job, job.devices, job.mbit), took: world.now - began, left, ranAtOrigin }
}

export interface ModelResult {
  /** Milliseconds until the last device has it, and for one copy on an idle uplink. */
  readonly took: number
  readonly oneCopy: number
  /** How often it has left its origin, and the busiest other device. */
  readonly left: number
  readonly passedOn: number
}

/** Each device gets one task, and all tasks have the same Blob of so many bytes. */
export async function runVirtualModel(shape: Shape, bytes: number): Promise<ModelResult> {
  const { pool, world, members, origin } = await openQueues(shape)
  let lastAt = 0
  const load = (): void => {
    lastAt = world.now
  }
  await pool.until(Promise.all(members.map(({ queue }, at) => queue.worker({ load }, { labels: { at } }))))
  const [began, input] = [world.now, zeros(bytes)]
  const items = members.map((_, at) => ({ name: 'load', input, options: { requires: { at } } }))
  await pool.until(origin.queue.addAll(items).then((batch) => batch.result()))
  const [left = 0, ...others] = members.map(({ device }) => device.sentOfFiles / bytes)
  return { took: lastAt - began, oneCopy: timeOnLine(bytes, shape.mbit), left, passedOn: Math.max(...others) }
}
