import { backoff } from '../../base/backoff.ts'
import { hasCode } from '../../base/errors.ts'
import { sleep } from '../../recipes/deadline.ts'
import { untilGone } from '../../recipes/node-change.ts'
import { untilConnected } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { isTerminal, readRecord, type TaskRecord } from '../records/task-record.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import { failedOp, givenBackRecord, settleRun } from '../transitions.ts'
import type { FilePart } from '../values/file-part.ts'
import { fetchValue, missingFileMessage, partsOf, storeFiles } from '../values/files.ts'
import { toOutgoing } from '../values/outgoing.ts'
import { hasFiles, PreparedResult, UnfetchedValue, type Value } from '../values/value.ts'
import { isPlainJson } from '../values/value-text.ts'
import { UnfitError } from './unfit-error.ts'

/*
 * If no open browser has a file of a task, the task waits in the queue, and not at a worker, whose
 * slot other tasks need. A worker that finds this out gives the task back for a while. So does one
 * whose browser has no room for the task's files. This uses up none of the task's attempts.
 */

/**
 * Lets a handler have inputs and results with files. The handler gets the files themselves, and the
 * files of its result are stored in enough browsers before the completion is written. `bytesMax`:
 * how many bytes a result may take, without its files.
 */
export function withFiles(
  queueContext: QueueContext,
  paths: QueuePaths,
  bytesMax: number,
  handler: Handler<unknown, unknown>,
): Handler<unknown, unknown> {
  return async (given, context) => {
    const input =
      given instanceof UnfetchedValue
        ? await giveBackIfFull(queueContext, paths, context, fetchFiles(queueContext, paths, given, context))
        : given
    const output = await handler(input, context)
    // Most results obviously have no files.
    if (typeof output !== 'object' || output === null || isPlainJson(output)) return output
    return giveBackIfFull(queueContext, paths, context, keepResult(queueContext, paths, bytesMax, output, context))
  }
}

/**
 * Begins to fetch the files of an input while its task waits for a slot. `signal` is called only if
 * there are files. Never rejects, because the run fetches the files itself and reports a failure.
 */
export async function prefetchFiles({ files }: QueueContext, input: Value, signal: () => AbortSignal): Promise<void> {
  const fetchAll = async (): Promise<unknown> =>
    Promise.all(partsOf(input).map((part) => files?.open(part, { signal: signal() })))
  if (hasFiles(input)) await fetchAll().catch(() => undefined)
}

/**
 * Gives the task back if this browser has no room for its files, or cannot store any now: another
 * one may.
 */
async function giveBackIfFull<T>(
  queueContext: QueueContext,
  paths: QueuePaths,
  context: TaskContext,
  files: Promise<T>,
): Promise<T> {
  try {
    return await files
  } catch (error) {
    if (hasCode(error, 'QuotaExceeded')) {
      await giveBackAfter(queueContext, paths, context, `the worker had no room: ${error.message}`, context.signal, 0)
    }
    if (hasCode(error, 'StorageFailed')) throw new UnfitError(`its files cannot be stored: ${error.message}`, true)
    throw error
  }
}

/**
 * Fetches the files of an input. If no open browser has one of them, the task is given back after a
 * while, and this waits for the end of the run.
 */
async function fetchFiles(
  queueContext: QueueContext,
  paths: QueuePaths,
  { value }: UnfetchedValue,
  context: TaskContext,
): Promise<unknown> {
  let waiting = new AbortController()
  const onWaiting = ([missing]: readonly FilePart[]): void => {
    waiting.abort()
    waiting = new AbortController()
    if (missing === undefined) return
    // If that is refused, or the file has come meanwhile, the run continues.
    giveBackAfter(queueContext, paths, context, missingFileMessage(missing), waiting.signal).catch(() => undefined)
  }
  try {
    return await fetchValue(queueContext, value, { signal: context.signal, onWaiting })
  } finally {
    waiting.abort()
  }
}

async function keepResult(
  queueContext: QueueContext,
  paths: QueuePaths,
  bytesMax: number,
  output: unknown,
  context: TaskContext,
): Promise<unknown> {
  const sent = toOutgoing('result', output, bytesMax)
  if (sent.files.length === 0) return new PreparedResult(sent.value())
  const { value, ops, settle } = await storeFiles(queueContext, sent, paths.record(context.id), {
    signal: context.signal,
  })
  context.alsoCommit(ops)
  // The lease is deleted with the completion, or was lost before.
  untilGone(queueContext.client, context.token.path)
    .then(settle)
    .catch(() => undefined)
  return new PreparedResult(value)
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
  { client, clock }: QueueContext,
  paths: QueuePaths,
  { id, worker, token }: Pick<TaskContext, 'id' | 'worker' | 'token'>,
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
