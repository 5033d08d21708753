import { fromUtf8 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import { refuse } from '../../client/arguments.ts'
import type { WrongNames } from '../../client/known-options.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { nonce } from '../../recipes/context.ts'
import { untilTrue } from '../../recipes/node-change.ts'
import { dataOrNull, deleteEphemeral, ensureNode } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import { checkNumber, checkWord } from '../names.ts'
import { readNode } from '../nodes.ts'
import { newRecord } from '../queue/new-task.ts'
import { requireFilesLabel, requireRevisionLabel } from '../records/capabilities.ts'
import { toOutgoing } from '../values/outgoing.ts'
import { NO_VALUE } from '../values/value.ts'
import { StoredJob } from './job.ts'
import { HEAD_NAME, WRITERS, writerPath } from './job-records.ts'
import type { Job, MapOptions } from './job-types.ts'

import { type Inputs, JobWriter, type WriterParts, write } from './job-writer.ts'

/** The options of `map`, each with wrong names that callers may try, for a warning. */
const MAP: WrongNames<MapOptions> = {
  ...SIGNAL,
  id: 'jobId name',
  shared: 'common context broadcast',
  keepFor: 'keep ttl',
  batches: 'batch batchSize chunksize',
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
 * Implements `TaskQueue.map`, which starts a *job*: the handler `name` runs once for each input.
 *
 * It takes the job's *writer* node, an ephemeral lock, so that only one call adds the inputs. It
 * then writes the *head*, a task with the job's metadata and with `shared`, the value that all
 * handlers receive. It returns the job while a JobWriter adds the inputs in the background. If
 * another call holds the lock, this one only waits for the head, and returns the same job.
 */
export async function startJob<Out>(
  parts: WriterParts,
  name: string,
  inputs: Inputs,
  options: MapOptions,
): Promise<Job<Out>> {
  const { context, paths, valueLimit } = parts
  const { client } = context
  const {
    signal,
    keepFor = 7 * DAY,
    batches = true,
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
  const single = { ...item, nonce: `${series}-0`, throttle, requires: needs }
  // Copy an array, because the caller may change it while the inputs are being added.
  const source = Array.isArray(inputs) ? [...inputs] : inputs

  const isWriter = await becomeWriter(parts, id, signal)
  const leave = (): Promise<void> => deleteEphemeral(client, writerPath(paths.name, id))
  try {
    // The head is `done` from the start, so it never runs. Its `progress` field has the metadata.
    const progress = { name, total: null }
    const head = { ...newRecord(HEAD_NAME, NO_VALUE, series, {}), state: 'done', throttle, progress } as const
    if (isWriter) await write(parts, id, head, shared, { signal })
    const job = await untilFound<Out>(parts, id, signal)
    // The writer has stopped without writing the head, or the job was deleted. Start over.
    if (job === null) {
      if (isWriter) await leave()
      return startJob(parts, name, source, options)
    }
    if (job.name !== name)
      throw new KeeperError('NodeExists', `the job ${id} has tasks of another name`, { path: 'id' })
    const add = async (): Promise<void> => {
      try {
        await new JobWriter(parts, job, single, batches, signal).run(source)
      } finally {
        await leave()
      }
    }
    // Start adding the inputs. `addsBy` exposes this promise as `job.added`.
    if (isWriter) job.addsBy(add())
    return job
  } catch (error) {
    // If this fails, the ephemeral writer node is deleted with the session.
    if (isWriter) await leave().catch(swallow())
    throw error
  }
}

/** Creates the job's ephemeral writer node. Resolves with false if another call holds it. */
async function becomeWriter(
  { context, paths }: WriterParts,
  id: string,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { client, random } = context
  const [path, mark] = [writerPath(paths.name, id), nonce(random)]
  if (signal?.aborted) throw abortError(signal)
  const create = async (): Promise<boolean> => {
    try {
      await untilAnswered(client, () => client.create(path, mark, { mode: 'ephemeral' }))
      return true
    } catch (error) {
      if (hasCode(error, 'NoNode')) return ensureNode(client, WRITERS).then(create)
      if (!hasCode(error, 'NodeExists')) throw error
      // The node is ours if it has our mark: the reply to an earlier try was lost.
      return fromUtf8((await readNode(client, path))?.data ?? new Uint8Array(0)) === mark
    }
  }
  const creating = create()
  try {
    return await unlessAborted(creating, signal)
  } catch (error) {
    // If this cleanup fails, the ephemeral writer node is deleted with the session.
    creating.then((isOwn) => (isOwn ? deleteEphemeral(client, path) : undefined)).catch(swallow())
    throw error
  }
}

/**
 * Waits until the job's head exists, which takes a while if the writer must store files of
 * `shared`. Resolves with null if the writer has stopped without writing the head.
 */
async function untilFound<Out>(
  parts: WriterParts,
  id: string,
  signal: AbortSignal | undefined,
): Promise<StoredJob<Out> | null> {
  const { context, paths } = parts
  const { client } = context
  await untilTrue(
    client,
    async (watch) =>
      (await client.exists(paths.record(id), { watch })) !== null ||
      (await dataOrNull(client, writerPath(paths.name, id), { watch })) === null,
    signal,
  )
  // The job must outlive this session, so it gets `parts.lasting`. That context switches to each
  // new session, whereas `context` is bound to the current one.
  return StoredJob.find(parts.lasting, paths, id)
}
