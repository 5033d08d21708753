// Finds out whether a job's items have been completed on this device, or only on others.
//
// The evidence is the results that the queue still keeps. In a test ensemble, each keeper counts as
// a device.
import { idsOfJob } from '../task-client/jobs/job-ids.ts'
import { readEach } from '../task-model/known-tasks.ts'
import type { QueueContext } from '../task-model/queue-context.ts'
import type { QueuePaths } from '../task-model/queue-paths.ts'
import { doneByOf, entryOf, isJobPart } from '../task-model/records/job-records.ts'
import type { CachedJob } from './job-cache.ts'

/** A job is read again after this many milliseconds, and not for each of its items. */
const READ_EVERY = 2000

interface Reading {
  /** These outlast a reading, because the queue may delete completed items. */
  readonly places: Set<'here' | 'elsewhere'>
  readonly done: Promise<void>
  validUntil: number
}

const readings = new WeakMap<CachedJob, Reading>()

/** Resolves with true if another device has completed an item, and that of the worker `wid` none. */
export async function isDoneOnlyElsewhere(
  { client, clock, files, ownWorkers }: QueueContext,
  paths: QueuePaths,
  wid: string,
  job: CachedJob,
): Promise<boolean> {
  let reading = readings.get(job)
  const places: Reading['places'] = reading?.places ?? new Set()
  const read = async (): Promise<void> => {
    const ids = await idsOfJob({ client }, paths, job.key.prefix)
    await readEach(client, paths, ids, (id, task) => {
      if (task?.record.state !== 'done') return
      const { record } = task
      const entry = entryOf(id, record)
      const isHere = ownWorkers?.has(record.by?.split('/')[0] ?? '') ?? doneByOf(record).id === (files?.browser ?? wid)
      // A batch that has only split is done too.
      if (isJobPart(entry) && entry.owned > 0) places.add(isHere ? 'here' : 'elsewhere')
    })
  }
  if (places.has('here')) return false
  if (reading === undefined || reading.validUntil < clock.now()) {
    const done = read().finally(() => {
      next.validUntil = clock.now() + READ_EVERY
    })
    const next: Reading = { places, done, validUntil: Number.POSITIVE_INFINITY }
    readings.set(job, next)
    reading = next
  }
  await reading.done
  return places.has('elsewhere') && !places.has('here')
}
