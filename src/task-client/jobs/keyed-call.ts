// Checks the options `key` and `reuse` of `map`, and lists the inputs of such a call.
import { unlessAborted } from '../../client/abort.ts'
import { refuse } from '../../client/arguments.ts'
import { warn } from '../../client/known-options.ts'
import type { JobKey } from '../../task-model/job-nodes.ts'
import { storedJobId } from '../../task-model/task-ids.ts'
import { KeyedInput } from '../copy-options.ts'
import { StoredJob } from './job.ts'
import type { Inputs } from './job-inputs.ts'
import type { MapOptions } from './job-types.ts'
import type { QueueParts } from './job-writer.ts'

/** An iterator with more inputs than this is taken to be endless. */
const LISTED_MAX = 1_000_000
/** An iterator that has not ended after so many milliseconds causes a warning. */
const WARN_AFTER = 30_000

/** Returns the job whose results the call reuses, or null. Throws BadArguments. */
export function checkReuse({ paths }: QueueParts, { id, key, reuse }: MapOptions): JobKey | null {
  if (key !== undefined && typeof key !== 'function')
    throw refuse('key', 'must be a function that returns a string for each input')
  if (reuse === undefined || reuse === null) return null
  if (!(reuse instanceof StoredJob)) throw refuse('reuse', 'must be a job, such as await queue.job(id), or null')
  if (key === undefined) throw refuse('reuse', 'needs the option key, which the earlier job must have had too')
  if (reuse.queueName !== paths.name)
    throw refuse('reuse', `must be a job of this queue, and not of the queue ${reuse.queueName}`)
  // A caller that then deleted the earlier job, as it may, would delete the new one.
  if (typeof id === 'string' && storedJobId(id) === reuse.storedId)
    throw refuse('reuse', `is the job ${id} itself: give the new job another id, or pass null to resume this one`)
  return reuse.key
}

/**
 * Reads an iterator to its end. A job with keys needs all inputs before `map` resolves, because the
 * caller may then delete the job whose results they reuse.
 */
export async function readKeyedInputs(
  { context, paths }: QueueParts,
  inputs: Inputs,
  key: NonNullable<MapOptions['key']>,
  { readAhead, signal }: MapOptions,
): Promise<KeyedInput[]> {
  if (inputs instanceof StoredJob)
    throw refuse('key', 'does not go with a job as the inputs: pass await job.result() instead')
  if (Number.isFinite(readAhead))
    throw refuse('readAhead', 'does not go with key and an iterator, which is read to its end first')
  const listed: KeyedInput[] = []
  const add = (input: unknown): void => {
    if (listed.length === LISTED_MAX)
      throw refuse('inputs', `must end within ${LISTED_MAX} inputs if they have a key: split them into several jobs`)
    listed.push(new KeyedInput(input, key(input, listed.length)))
  }
  const read = async (): Promise<void> => {
    if (!(Symbol.asyncIterator in inputs)) {
      for (const input of inputs) add(input)
      return
    }
    for await (const input of inputs) {
      if (signal?.aborted) return
      add(input)
    }
  }
  const stopTimer = context.clock.after(WARN_AFTER, () =>
    warn(
      `map in the queue ${paths.name} has read ${listed.length} inputs, and waits for the end of their iterator, because it has the option key`,
    ),
  )
  await unlessAborted(read(), signal).finally(stopTimer)
  return listed
}
