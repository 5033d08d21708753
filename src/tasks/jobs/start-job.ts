import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import { refuse } from '../../client/arguments.ts'
import type { WrongNames } from '../../client/known-options.ts'
import { acrossSessions } from '../../recipes/across-sessions.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { nonce } from '../../recipes/context.ts'
import { untilTrue, type Watch } from '../../recipes/node-change.ts'
import { dataOrNull } from '../../recipes/nodes.ts'
import { checkInteger, checkNumber, checkWord } from '../names.ts'
import { registerAdding } from '../queue/adding-jobs.ts'
import { newRecord } from '../queue/new-task.ts'
import type { QueueContext } from '../queue-context.ts'
import { requireFilesLabel, requireRevisionLabel } from '../records/capabilities.ts'
import type { TaskRecord } from '../records/task-record.ts'
import { type OutgoingValue, toOutgoing } from '../values/outgoing.ts'
import { NO_VALUE } from '../values/value.ts'
import { StoredJob } from './job.ts'
import { finishEnding } from './job-ending.ts'
import { type Inputs, JobInputs } from './job-inputs.ts'
import { type JobKey, readHead } from './job-nodes.ts'
import { HEAD_NAME, type JobHead, writerPath } from './job-records.ts'
import { JobTracker } from './job-tracker.ts'
import type { Job, MapOptions } from './job-types.ts'
import { type JobPlan, JobWriter, type WriterParts, write } from './job-writer.ts'
import { WriterLock } from './writer-lock.ts'

/** The options of `map`, each with wrong names that callers may try, for a warning. */
const MAP: WrongNames<MapOptions> = {
  ...SIGNAL,
  id: 'jobId name',
  shared: 'common context broadcast',
  keepFor: 'keep ttl',
  batches: 'batch batchSize chunksize',
  readAhead: 'highWaterMark prefetch buffersize backpressure',
  priority: 'prio',
  retry: 'retries attempts',
  maxCrashes: 'maxStalledCount',
  timeout: 'timeLimit',
  requires: 'labels',
  group: 'groupId',
}

const DAY = 86_400_000
const ID_LENGTH_MAX = 96

/**
 * Implements `TaskQueue.map`. It resolves when the job's head exists. The inputs are added in the
 * background: after any other call that is adding them has stopped, and across sessions.
 */
export async function startJob<Out>(
  parts: WriterParts,
  name: string,
  inputs: Inputs,
  options: MapOptions,
): Promise<Job<Out>> {
  const { context, paths } = parts
  const plan = planOf(parts, name, inputs, options)
  const { id, signal } = plan
  if (signal?.aborted) throw abortError(signal)
  const lockIn = (session: QueueContext): WriterLock =>
    new WriterLock(session, writerPath(paths.name, id), plan.inputs.size !== null)
  const open = async (session: QueueContext): Promise<[JobKey, WriterLock]> => {
    const lock = lockIn(session)
    try {
      return [await openJob({ ...parts, context: session }, plan, lock), lock]
    } catch (error) {
      await unlessAborted(lock.release(), signal)
      throw error
    }
  }
  const [key, firstLock] = await acrossSessions(context, open, signal)
  const add = async (session: QueueContext): Promise<void> => {
    const lock = session.client === firstLock.client ? firstLock : lockIn(session)
    try {
      if (!(await lock.tryAcquire(signal))) plan.inputs.phase = 'standby'
      await lock.acquire(signal)
      plan.inputs.phase = 'adding'
      await new JobWriter({ ...parts, context: session }, key, plan).run()
    } finally {
      await lock.release()
    }
  }
  const added = acrossSessions(context, add, signal).finally(() => plan.inputs.close())
  registerAdding(context, { queue: paths.name, id, inputs: plan.inputs, ended: added.catch(swallow()) })
  return new StoredJob(context, paths, key, name, added)
}

interface NewJob extends JobPlan {
  readonly head: TaskRecord
  readonly shared: OutgoingValue
}

/** Checks the arguments, and copies what the caller may change afterwards. */
function planOf({ context, valueLimit }: WriterParts, name: string, inputs: Inputs, options: MapOptions): NewJob {
  const {
    signal,
    keepFor = 7 * DAY,
    batches = true,
    readAhead,
    priority,
    retry,
    maxCrashes,
    timeout,
    requires,
    group,
  } = checkWait(options, MAP)
  const isIterable =
    typeof inputs === 'object' && inputs !== null && (Symbol.iterator in inputs || Symbol.asyncIterator in inputs)
  if (!isIterable) throw refuse('inputs', 'must be a list, or another iterable or async iterable')
  if (typeof batches !== 'boolean') throw refuse('batches', 'must be true or false')
  if (readAhead !== undefined && readAhead !== Number.POSITIVE_INFINITY)
    checkInteger('readAhead', readAhead, 1, Number.MAX_SAFE_INTEGER)
  // A random string for this call. It is the default id of the job, and the nonce of its records.
  const series = nonce(context.random)
  const id = options.id === undefined ? series : checkWord('id', options.id)
  if (id.length > ID_LENGTH_MAX) throw refuse('id', `may have at most ${ID_LENGTH_MAX} characters`)
  // `keepFor` is stored in the record's field `throttle`, the minimum time for which a task is
  // kept.
  const throttle = checkNumber('keepFor', keepFor, 0, 3650 * DAY)
  const shared = toOutgoing('shared', options.shared, valueLimit)
  const given = Object.entries({ priority, retry, maxCrashes, timeout, requires, group }).filter(
    ([, value]) => value !== undefined,
  )
  // `single` is the template record for a task with one input. It depends on the head, which keeps
  // the head from being deleted. Its internal labels (`needs`) exclude workers of an older library
  // version that cannot run jobs. If `shared` has files, they also exclude workers that cannot
  // fetch files. The suffix of its nonce is later replaced by the index of each task's first input.
  const item = newRecord(name, NO_VALUE, series, { ...Object.fromEntries(given), after: [id] })
  const needs = requireRevisionLabel(shared.files.length > 0 ? requireFilesLabel(item.requires) : item.requires)
  const single = { ...item, nonce: `${series}-0`, throttle, requires: needs, readsPacks: true }
  // The head is `done` from the start, so it never runs. Its `progress` field has the metadata.
  const progress: JobHead = { name, total: null, hasDigests: true }
  const head = { ...newRecord(HEAD_NAME, NO_VALUE, series, {}), state: 'done', throttle, progress } as const
  return { id, inputs: new JobInputs(id, inputs), single, head, shared, batches, readAhead, signal }
}

/**
 * Writes the job's head, or waits until the holder of the lock has written it. Rejects with
 * NodeExists if the id belongs to a job with another name, or with another collection of inputs.
 */
async function openJob(parts: WriterParts, plan: NewJob, lock: WriterLock): Promise<JobKey> {
  const { context, paths } = parts
  const { client } = context
  const { id, inputs, head, signal } = plan
  const isWrittenOrFree = async (watch: Watch): Promise<boolean> =>
    (await client.exists(paths.record(id), { watch })) !== null ||
    (await dataOrNull(client, lock.path, { watch })) === null
  for (;;) {
    if (await lock.tryAcquire(signal)) await write(parts, { id, record: head }, plan.shared, signal)
    else await untilTrue(client, isWrittenOrFree, signal)
    const stored = await readHead(client, paths, id)
    // The holder has stopped without writing the head, or an earlier job is still being ended.
    if (stored === null || stored.head.ending !== undefined) {
      await unlessAborted(finishEnding(client, paths, id), signal)
      continue
    }
    if (stored.head.name !== plan.single.name) {
      throw new KeeperError('NodeExists', `the job ${id} has tasks of another name`, { path: 'id' })
    }
    const key = { job: id, prefix: stored.prefix }
    if (inputs.size !== null && stored.record.nonce !== head.nonce) {
      await inputs.compare(await new JobTracker(context, paths, key).read(), signal)
    }
    return key
  }
}
