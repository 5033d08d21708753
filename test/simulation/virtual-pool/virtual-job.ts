import type { TaskContext, TaskType } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import type { Device } from './device.ts'
import { addGuests } from './virtual-guests.ts'
import { type PoolShape, VirtualPool } from './virtual-pool.ts'

interface Jobs {
  readonly work: TaskType<readonly [index: number, ms: number], number>
}

export interface Job extends PoolShape {
  readonly tasks: number
  /** The mean work of a task in milliseconds. Each takes 0.8 to 1.2 times as long. */
  readonly ms: number
  readonly speculative?: boolean
  /** This many guests do all the work, and the devices none. */
  readonly guests?: number
  /** The last device gets this speed after this share of the ideal time. Speed 0 is silence. */
  readonly slowdown?: { readonly speed: number; readonly after: number }
}

export interface JobResult {
  /** Milliseconds that the job would take if no core were ever idle. */
  readonly ideal: number
  /** Milliseconds from `addAll` until the leader's tab has all results. */
  readonly took: number
  /** How many more runs have started than there are tasks. */
  readonly extraRuns: number
  /** Bytes for each task on the busiest uplink. */
  readonly bytesPerTask: number
}

/** Runs a job in virtual time, with one slot on each device. The leader's tab adds the tasks. */
export async function runVirtualJob(job: Job): Promise<JobResult> {
  const { guests, tasks, ms, speculative = false, slowdown = { speed: 1, after: 0 } } = job
  const devices = guests ?? job.devices
  const pool = await VirtualPool.open(job)
  const { world, tabs } = pool
  let runs = 0
  const members = tabs.map((tab) => ({ device: tab.device, queue: new TaskQueue<Jobs>(tab.connect(), 'job') }))
  const [first, last] = [members[0], members.at(-1)]
  if (first === undefined || last === undefined) throw new Error('A pool needs a device.')
  await pool.until(first.queue.configure({}))
  const workOn =
    (device: Device) =>
    async ([index, work]: readonly [number, number], { signal }: TaskContext): Promise<number> => {
      runs++
      await device.compute(work, signal)
      return index
    }
  if (guests !== undefined) await addGuests(pool, guests, workOn)
  else
    await pool.until(
      Promise.all(members.map(({ device, queue }) => queue.worker({ work: workOn(device) }, { speculative }))),
    )
  await world.run(world.now + 300 + 2 * job.roundTrip)

  const works = Array.from({ length: tasks }, () => ms * (0.8 + 0.4 * world.random('work').real()))
  const work = works.reduce((sum, one) => sum + one)
  const slowFrom = (slowdown.after * work) / devices
  world.after(slowFrom, null, () => {
    if (slowdown.speed === 0) last.device.frozen = true
    else last.device.setSpeed(slowdown.speed)
  })
  const [began, sentBefore] = [world.now, members.map(({ device }) => device.sent)]
  const adding = first.queue.addAll(works.map((one, index) => ({ name: 'work', input: [index, one] })))
  const results = await pool.until(adding.then((batch) => batch.result()))
  if (results.some((result, index) => result !== index)) throw new Error('The results are wrong.')
  return {
    ideal: slowFrom + (work - devices * slowFrom) / (devices - 1 + slowdown.speed),
    took: world.now - began,
    extraRuns: runs - tasks,
    bytesPerTask: Math.max(...members.map(({ device }, i) => device.sent - (sentBefore[i] ?? 0))) / tasks,
  }
}
