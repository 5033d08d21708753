import { backoff } from '../../base/backoff.ts'
import { equalBytes } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { hasCode } from '../../base/errors.ts'
import type { Op } from '../../client/api.ts'
import type { FileContent } from '../../files/content.ts'
import { Upload } from '../../files/upload.ts'
import { sleep } from '../../recipes/deadline.ts'
import { untilGone } from '../../recipes/node-change.ts'
import { untilConnected } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { lacksFiles, MISSING_FILE } from '../records/file-wait.ts'
import { isTerminal, readRecord, type TaskRecord } from '../records/task-record.ts'
import type { TaskContext } from '../task-types.ts'
import { failedOp, givenBackRecord, settleRun } from '../transitions.ts'
import type { FilePart } from '../values/file-part.ts'
import { FileSteps, fetchValue, missingFileMessage, storeFor } from '../values/files.ts'
import type { OutgoingValue } from '../values/outgoing.ts'
import { fromValue, hasFiles, type Value } from '../values/value.ts'
import { UnfitError } from './unfit-error.ts'

/*
 * Fetches the files of a task's input, and stores the files of its result. Files live in the
 * browsers' own storage, outside the log.
 *
 * If no open browser has an input file, the task should wait in the queue instead of occupying a
 * slot. So the worker returns the task with a delay. It does the same if its browser has no space
 * for the files. Neither case uses up a retry.
 *
 * A run's *lease* is the znode at `task.token.path` that assigns the attempt to this worker. The
 * task's *record* is its own znode.
 */

/** The run whose files are fetched or stored. */
export interface FileRun {
  readonly queue: QueueContext
  readonly paths: QueuePaths
  readonly task: Pick<TaskContext, 'id' | 'worker' | 'token' | 'signal'>
}

/** A result whose files are stored in enough browsers. */
export interface StoredResult {
  readonly value: Value
  /** Operations that must be committed together with the task's completion. */
  readonly ops: readonly Op[]
  /**
   * True if the result may become unreadable when tabs close: for some file, neither an always-on
   * gateway nor the browser that added the task has a copy.
   */
  readonly mayBecomeUnreachable: boolean
}

/**
 * Awaits a file operation, and keeps its errors from counting as failures of the task. If this
 * browser has no space or cannot handle files now, the task returns to the queue for another
 * worker.
 */
async function withoutBlame<T>(run: FileRun, files: Promise<T>): Promise<T> {
  try {
    return await files
  } catch (error) {
    if (hasCode(error, 'QuotaExceeded')) {
      await giveBackAfter(run, `the worker had no room: ${error.message}`, run.task.signal, 0)
      throw error
    }
    // Rethrow if the value itself is invalid, or the run has ended.
    if (hasCode(error, 'TooLarge', 'BadArguments', 'Unsupported') || run.task.signal.aborted) throw error
    // An UnfitError also returns the task to the queue. With `true`, the task avoids this worker
    // only for a while.
    throw new UnfitError(`its files cannot be stored: ${(error as Error).message}`, true)
  }
}

/**
 * Fetches the files of an input, and resolves with the decoded input. If no open browser has one of
 * the files, the task is returned to the queue after a while. The promise then stays pending until
 * the run is aborted.
 */
export async function fetchInput(run: FileRun, value: Value): Promise<unknown> {
  if (!hasFiles(value)) return fromValue(value)
  let waiting = new AbortController()
  // Called with the files that no open browser has. Each call restarts the countdown to returning
  // the task, and an empty list cancels it.
  const onWaiting = ([missing]: readonly FilePart[]): void => {
    waiting.abort()
    waiting = new AbortController()
    if (missing === undefined) return
    // If returning the task fails, or the file arrives first, the run continues.
    giveBackAfter(run, missingFileMessage(missing), waiting.signal).catch(swallow())
  }
  try {
    return await withoutBlame(run, fetchValue(run.queue, value, { signal: run.task.signal, onWaiting }))
  } finally {
    waiting.abort()
  }
}

/**
 * Stores the files of a result in this browser, and copies them to a second one. The copy
 * preferably goes to `origin`, the browser that added the task.
 */
export async function storeResult(
  run: FileRun,
  sent: OutgoingValue,
  origin: string | undefined,
): Promise<StoredResult> {
  const { queue, paths, task } = run
  const { client, random, device } = queue
  const parts = { client, random, files: storeFor(queue, sent.files) }
  const owner = paths.record(task.id)
  const uploads: Upload[] = []
  const dropAll = (): Promise<unknown> => Promise.all(uploads.map((upload) => upload.drop()))
  // Store each file in this browser, and copy it to a second one. Until the task's completion
  // refers to an upload, an ephemeral znode (its *reservation*) protects it from cleanup.
  const storing = new FileSteps(sent.files).each(task.signal, async (at, { signal }) => {
    const upload = await Upload.store(parts, sent.files[at]?.content as FileContent, { signal })
    uploads[at] = upload
    await upload.copy({ signal, prefer: origin === undefined ? [] : [origin] })
  })
  storing.catch(dropAll)
  await withoutBlame(run, storing)
  const value = sent.value(
    uploads.map(({ ref }) => ref),
    device,
  )
  const dropUnlessWritten = async (): Promise<void> => {
    const record = readRecord((await readNode(client, owner))?.data ?? null)
    if (record === null || !equalBytes(record.value.bytes, value.bytes)) await dropAll()
  }
  // Once the lease is gone, the run has either completed the task or lost it. Then delete the
  // uploads, unless the task's record refers to them. If the session ends first, their reservations
  // end with it.
  untilGone(client, task.token.path).then(dropUnlessWritten).catch(swallow())
  return {
    value,
    ops: uploads.flatMap((upload) => upload.ownedBy(owner)),
    mayBecomeUnreachable: uploads.some(({ isLasting, holders }) => !isLasting && !holders.includes(origin ?? '')),
  }
}

/**
 * How long a run waits for a browser that has the file, in milliseconds. This covers a page reload.
 */
const WAIT_FOR_FILE = 5000
/**
 * The delay before the task is tried again, in milliseconds. It doubles each time, up to
 * RETRY_AFTER_MAX.
 */
const RETRY_AFTER = 2000
const RETRY_AFTER_MAX = 30_000

/** Returns the record of a task that is requeued with a backoff, with `message` as the reason. */
function waitingRecord(record: TaskRecord, message: string): TaskRecord {
  const delay = lacksFiles(record) ? backoff(record.delay, 1, RETRY_AFTER_MAX) : RETRY_AFTER
  const returned = givenBackRecord(record, delay)
  return isTerminal(returned) ? returned : { ...returned, failure: { name: MISSING_FILE, message } }
}

/**
 * Returns the task to the queue after `wait` milliseconds, or after half its timeout if that is
 * shorter, unless the signal aborts first. `why` describes what is missing. The run then sees its
 * lease deleted, as if the dispatcher had revoked it.
 */
async function giveBackAfter(
  { queue: { client, clock }, paths, task: { id, worker, token } }: FileRun,
  why: string,
  signal: AbortSignal,
  wait: number = WAIT_FOR_FILE,
): Promise<void> {
  const lease = paths.parse(token.path)
  // A speculative run, which duplicates another worker's run, has no lease of its own to return.
  if (lease.kind !== 'lease' || lease.wid !== worker) return
  for (let hasWaited = false; ; hasWaited = true) {
    const node = await readNode(client, paths.record(id))
    const record = readRecord(node?.data ?? null)
    // The task has already ended. The worker learns that through its lease.
    if (node === null || record === null || isTerminal(record)) return
    if (!hasWaited && wait > 0) {
      // Act before the attempt times out, which would count as a failure.
      await sleep(clock, record.timeout > 0 ? Math.min(wait, record.timeout / 2) : wait, signal)
    }
    // One transaction deletes the lease (operation 0) and writes the record.
    const returned = settleRun(paths, lease, node.stat.version, waitingRecord(record, why), [])
    try {
      // While disconnected, the transaction stays queued. If the file arrives meanwhile, the signal
      // cancels it, and the run keeps its task.
      await client.multi(returned, { signal })
      return
    } catch (error) {
      if (signal.aborted) return
      if (hasCode(error, 'ConnectionLoss')) await untilConnected(client, signal)
      // The lease is gone. Either this transaction deleted it and the reply was lost, or another
      // transaction did.
      else if (failedOp(error)?.index === 0) return
      else if (!hasCode(error, 'BadVersion')) throw error
    }
  }
}
