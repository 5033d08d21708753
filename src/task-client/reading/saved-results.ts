import { swallow } from '../../base/debug.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { COLLECT_AFTER } from '../../task-model/records/queue-config.ts'
import { storedTaskId } from '../../task-model/task-ids.ts'
import type { TaskHandle } from '../../task-model/task-types.ts'
import { partsOf } from '../../task-model/values/files.ts'
import { hasFiles } from '../../task-model/values/value.ts'
import { noTask, QueuedTask, readHandles, resultOf, savedResults } from '../task-handle.ts'
import { waitForEnd } from './wait-for-end.ts'

/** The most bytes of results, including their files, that one batch saves. */
const SAVED_BYTES_MAX: number = 128 * 1024 * 1024
/** The approximate memory overhead of a record in bytes, excluding its value. */
const RECORD_BYTES = 1000

/**
 * Saves the results of an `addAll` batch in the page's memory as they finish, so that its handles
 * still have them after the queue has deleted the tasks. Saving starts shortly before the first
 * task can be deleted. So it costs nothing if the batch is read quickly, or was garbage-collected.
 */
export function saveResults(context: QueueContext, paths: QueuePaths, batch: readonly TaskHandle<unknown>[]): void {
  const held = new WeakRef(batch)
  let left = SAVED_BYTES_MAX
  const save = async (handle: TaskHandle<unknown>): Promise<void> => {
    const { id } = handle
    const record = await waitForEnd(context, paths.record(storedTaskId(id)), {}, () => noTask(id), 'background')
    const files = record.state === 'done' && hasFiles(record.value) ? partsOf(record.value) : null
    const bytes = (files ?? []).reduce((sum, { size }) => sum + size, RECORD_BYTES + record.value.bytes.length)
    if (bytes > left) return
    left -= bytes
    // Copy the bytes: they are a view of a whole network frame, and would keep it in memory.
    const own = { ...record, value: { ...record.value, bytes: record.value.bytes.slice() } }
    const fetched = files && (await new QueuedTask(context, paths, id, false).result())
    savedResults.set(handle, () => (files === null ? resultOf(id, own) : fetched))
  }
  // The queue retains every ended task for at least COLLECT_AFTER milliseconds.
  context.clock.after(COLLECT_AFTER / 2, () => {
    // Errors are ignored here. The page gets them when it asks for the result.
    for (const handle of held.deref() ?? []) if (!readHandles.has(handle)) save(handle).catch(swallow())
  })
}
