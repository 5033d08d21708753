import { backoff } from '../../base/backoff.ts'
import { equalBytes } from '../../base/bytes.ts'
import { hasCode } from '../../base/errors.ts'
import type { Op } from '../../client/api.ts'
import { Upload } from '../../files/upload.ts'
import { sleep } from '../../recipes/deadline.ts'
import { untilGone } from '../../recipes/node-change.ts'
import { untilConnected } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { isTerminal, readRecord, type TaskRecord } from '../records/task-record.ts'
import type { TaskContext } from '../task-types.ts'
import { failedOp, givenBackRecord, settleRun } from '../transitions.ts'
import type { FilePart } from '../values/file-part.ts'
import { FileSteps, fetchValue, missingFileMessage, storeFor } from '../values/files.ts'
import type { OutgoingValue } from '../values/outgoing.ts'
import { fromValue, hasFiles, type Value } from '../values/value.ts'
import { UnfitError } from './unfit-error.ts'

/*
 * If no open browser has a file of a task, the task waits in the queue, and not at a worker, whose
 * slot other tasks need. A worker that finds this out gives the task back for a while. So does one
 * whose browser has no room for the task's files. This uses up none of the task's attempts.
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
  /** They must be committed with the completion. */
  readonly ops: readonly Op[]
  /** Neither a gateway nor the browser that has added the task has the files. */
  readonly mayBecomeUnreachable: boolean
}

/**
 * Keeps failures of the library from counting as the task's. The task is given back if this browser
 * has no room for its files, or cannot handle any now: another one may.
 */
async function withoutBlame<T>(run: FileRun, files: Promise<T>): Promise<T> {
  try {
    return await files
  } catch (error) {
    if (hasCode(error, 'QuotaExceeded')) {
      await giveBackAfter(run, `the worker had no room: ${error.message}`, run.task.signal, 0)
      throw error
    }
    // The value is at fault, or the run has ended.
    if (hasCode(error, 'TooLarge', 'BadArguments', 'Unsupported') || run.task.signal.aborted) throw error
    throw new UnfitError(`its files cannot be stored: ${(error as Error).message}`, true)
  }
}

/**
 * Fetches the files of an input. If no open browser has one of them, the task is given back after a
 * while, and this waits for the end of the run.
 */
export async function fetchInput(run: FileRun, value: Value): Promise<unknown> {
  if (!hasFiles(value)) return fromValue(value)
  let waiting = new AbortController()
  const onWaiting = ([missing]: readonly FilePart[]): void => {
    waiting.abort()
    waiting = new AbortController()
    if (missing === undefined) return
    // If that is refused, or the file has come meanwhile, the run continues.
    giveBackAfter(run, missingFileMessage(missing), waiting.signal).catch(() => undefined)
  }
  try {
    return await withoutBlame(run, fetchValue(run.queue, value, { signal: run.task.signal, onWaiting }))
  } finally {
    waiting.abort()
  }
}

/** Stores the files of a result. `origin`, the browser that has added the task, gets the copy. */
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
  const storing = new FileSteps(sent.files).each(task.signal, async (at, { signal }) => {
    const upload = await Upload.store(parts, sent.files[at]?.content as Blob, { signal })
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
  // The lease is deleted with the completion, or was lost before. If the session ends first, so do
  // the reservations.
  untilGone(client, task.token.path)
    .then(dropUnlessWritten)
    .catch(() => undefined)
  return {
    value,
    ops: uploads.flatMap((upload) => upload.ownedBy(owner)),
    mayBecomeUnreachable: uploads.some(({ isLasting, holders }) => !isLasting && !holders.includes(origin ?? '')),
  }
}

/**
 * Milliseconds for which a run waits for a browser that has the file: a page that is reloaded is
 * back by then.
 */
const WAIT_FOR_FILE = 5000
/**
 * Milliseconds until a worker looks for the file again. Doubled each time, up to the second number.
 */
const RETRY_AFTER = 2000
const RETRY_AFTER_MAX = 30_000

const MISSING_FILE = 'FileAway'

/**
 * Does the task wait because no open browser has its files, or because there was no room for them?
 */
export const lacksFiles = ({ state, delay, failure }: TaskRecord): boolean =>
  state === 'wait' && delay > 0 && failure?.name === MISSING_FILE

function waitingRecord(record: TaskRecord, message: string): TaskRecord {
  const delay = lacksFiles(record) ? backoff(record.delay, 1, RETRY_AFTER_MAX) : RETRY_AFTER
  const returned = givenBackRecord(record, delay)
  return isTerminal(returned) ? returned : { ...returned, failure: { name: MISSING_FILE, message } }
}

/**
 * Gives the task of this run back after `wait` milliseconds, or after half of its timeout if that
 * is shorter, unless the signal aborts before. `why` says what is missing. The run learns that its
 * lease is gone, as it does when the dispatcher takes it.
 */
async function giveBackAfter(
  { queue: { client, clock }, paths, task: { id, worker, token } }: FileRun,
  why: string,
  signal: AbortSignal,
  wait: number = WAIT_FOR_FILE,
): Promise<void> {
  const lease = paths.parse(token.path)
  // A speculative run has no lease of its own to give back.
  if (lease.kind !== 'lease' || lease.wid !== worker) return
  for (let hasWaited = false; ; hasWaited = true) {
    const node = await readNode(client, paths.record(id))
    const record = readRecord(node?.data ?? null)
    // The task has ended otherwise, and the worker learns that by its lease.
    if (node === null || record === null || isTerminal(record)) return
    if (!hasWaited && wait > 0) {
      // Before the attempt times out, which would count as a failure.
      await sleep(clock, record.timeout > 0 ? Math.min(wait, record.timeout / 2) : wait, signal)
    }
    const returned = settleRun(paths, lease, node.stat.version, waitingRecord(record, why), [])
    try {
      // Without a connection the transaction waits. The file may come meanwhile, and then the
      // signal aborts: the run has begun, and keeps its task.
      await client.multi(returned, { signal })
      return
    } catch (error) {
      if (signal.aborted) return
      if (hasCode(error, 'ConnectionLoss')) await untilConnected(client, signal)
      // The lease is gone: deleted by this transaction, whose reply was lost, or by another one.
      else if (failedOp(error)?.index === 0) return
      else if (!hasCode(error, 'BadVersion')) throw error
    }
  }
}
