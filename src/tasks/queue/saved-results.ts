import { COLLECT_AFTER } from '../dispatcher/state.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import type { TaskHandle } from '../task-types.ts'
import { partsOf } from '../values/files.ts'
import { hasFiles } from '../values/value.ts'
import { noTask, readHandles, resultOf, savedResults } from './task-handle.ts'
import { waitForEnd } from './wait-for-end.ts'

/** A batch saves results of so many bytes at most, with their files. */
const SAVED_BYTES_MAX: number = 128 * 1024 * 1024
/** About how many bytes of memory a record takes beside its value. */
const RECORD_BYTES = 1000

/**
 * Saves the results of a batch in the page's memory as they finish, so that its handles have them
 * after the queue has deleted the tasks. This begins shortly before the first task can be deleted,
 * so that a batch that is read quickly, or that the page does not hold, costs nothing.
 */
export function saveResults(context: QueueContext, paths: QueuePaths, batch: readonly TaskHandle<unknown>[]): void {
  const held = new WeakRef(batch)
  let left = SAVED_BYTES_MAX
  const save = async (handle: TaskHandle<unknown>): Promise<void> => {
    const { id } = handle
    const record = await waitForEnd(context, paths.record(id), {}, () => noTask(id), true)
    const files = record.state === 'done' && hasFiles(record.value) ? partsOf(record.value) : null
    const bytes = (files ?? []).reduce((sum, { size }) => sum + size, RECORD_BYTES + record.value.bytes.length)
    if (bytes > left) return
    left -= bytes
    // The value is a view of a whole frame, which it would keep in memory.
    const own = { ...record, value: { ...record.value, bytes: record.value.bytes.slice() } }
    const fetched = files && (await handle.result())
    savedResults.set(handle, () => (files === null ? resultOf(id, own) : fetched))
  }
  context.clock.after(COLLECT_AFTER / 2, () => {
    // A result that cannot be saved is reported when the page asks for it.
    for (const handle of held.deref() ?? []) if (!readHandles.has(handle)) save(handle).catch(() => undefined)
  })
}
