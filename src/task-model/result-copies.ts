import { equalBytes } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import { hasCode, KeeperError } from '../base/errors.ts'
import { readTask } from './known-tasks.ts'
import type { QueueContext } from './queue-context.ts'
import type { QueuePaths } from './queue-paths.ts'
import { originOf } from './records/nonce.ts'
import { withNeededInput } from './records/rerun.ts'
import { encodeRecord, type TaskRecord } from './records/task-record.ts'
import { holdersOf, spareCopy } from './values/file-holders.ts'
import { filesOf } from './values/file-part.ts'

/**
 * Resolves when the files of a completed task, which must be in this browser, have their second
 * copies or can get none now. The task then loses its input, unless it still needs it.
 */
export async function copyResult(
  context: QueueContext,
  paths: QueuePaths,
  { id, record }: { readonly id: string; readonly record: TaskRecord },
  signal?: AbortSignal,
): Promise<void> {
  // Without a session no copy can be made, and the result is readable here. Maintenance copies it.
  if (context.readsOffline && context.client.state !== 'connected') return
  const origin = originOf(record)
  const terms = { purpose: 'spare result', prefer: origin === undefined ? [] : [origin] } as const
  try {
    // Each copy has a signal of its own, because thousands of listeners on one are slow.
    await Promise.all(
      filesOf(record.value).map((file) =>
        spareCopy(context, file, { ...terms, signal: AbortSignal.any(signal ? [signal] : []) }),
      ),
    )
  } catch (error) {
    if (!hasCode(error, 'Timeout')) throw error
    const why = 'the result is here, but is still being copied to another device: see the option waitForCopy'
    throw new KeeperError('Timeout', `${error.message}: ${why}`)
  }
  // If this fails, the input is deleted with the task.
  if (record.input !== undefined) releaseInput(context, paths, id, record).catch(swallow())
}

async function releaseInput(
  { client }: QueueContext,
  paths: QueuePaths,
  id: string,
  { value }: TaskRecord,
): Promise<void> {
  const path = paths.record(id)
  const [task, holders] = await Promise.all([readTask(client, paths, id), holdersOf(client, filesOf(value))])
  // The task may have run again since, and have another result.
  if (task?.record.input === undefined || !equalBytes(task.record.value.bytes, value.bytes)) return
  const places = holders.map((ofFile) => ({ holders: ofFile }))
  const next = withNeededInput(id, task.record, places)
  if (next.input === undefined) await client.setData(path, encodeRecord(next), { version: task.stat.version })
}
