import { parentOf } from '../../base/paths.ts'
import type { Zxid } from '../../base/zxid.ts'
import { endingOnAbort } from '../../client/abort.ts'
import type { WatchNotice } from '../../client/api.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { headOf } from '../../task-model/records/job-records.ts'
import { attemptOf, type RecordState, readRecord } from '../../task-model/records/task-record.ts'
import { displayPart } from '../../task-model/values/value.ts'
import { Subscription, type WatchCause } from './queue-view.ts'

/**
 * A change of a task, from `queue.events` or `queue.listen`. Its `kind` is one of:
 *
 * - `waiting`: the task was added, or waits for another attempt.
 * - `progress`: its handler has reported something.
 * - `done`, `failed`, `cancelled`: it has ended.
 * - `collected`: it was deleted.
 * - `resync`: changes of any task may have been missed.
 *
 * No change is reported twice. Of several changes in quick succession, those between the first and
 * the last may be skipped.
 */
export type QueueEvent =
  | {
      /** What has happened to the task. */
      readonly kind: 'waiting' | 'progress' | 'done' | 'failed' | 'cancelled'
      /** The task's id. */
      readonly id: string
      /** The task's name. */
      readonly name: string
      /** The number of the attempt, from 0, as in the task's report. */
      readonly attempt: number
      /** The latest value that the handler passed to `context.progress`, or undefined. */
      readonly progress: unknown
    }
  | { readonly kind: 'collected'; readonly id: string }
  | { readonly kind: 'resync' }

/** The most changes that are buffered for a slow consumer. Beyond that, it gets `resync` instead. */
const BUFFER_MAX = 4096

/** Implements `queue.events`. */
export const queueEvents = (
  context: QueueContext,
  paths: QueuePaths,
  signal?: AbortSignal,
): AsyncGenerator<QueueEvent, void, undefined> => endingOnAbort(events(context, paths, signal), signal)

/**
 * For each change it reads the task's *record* (its znode), whose state is `wait` until the task
 * has ended. `emitted` suppresses duplicates.
 */
async function* events(
  context: QueueContext,
  paths: QueuePaths,
  signal: AbortSignal | undefined,
): AsyncGenerator<QueueEvent, void, undefined> {
  const emitted = new Map<string, Emitted>()
  let buffer: (WatchNotice | 'gap')[] = []
  let previous: WatchNotice | 'gap' = 'gap'
  const onChange = (change: WatchNotice | 'gap'): boolean => {
    const isOfJob = isHeadDeletion(change, previous)
    previous = change
    if (isOfJob) return false
    if (buffer.push(change) > BUFFER_MAX) buffer = ['gap']
    return true
  }
  const onWatching = (cause: WatchCause): unknown => cause === 'gap' && onChange('gap')
  using subscription = new Subscription(context, { roots: [paths.tasks], signal, onChange, onWatching })
  for (;;) {
    while (buffer.length === 0) await subscription.next()
    const change = buffer.shift() as WatchNotice | 'gap'
    if (change === 'gap') {
      yield { kind: 'resync' }
      continue
    }
    const { type, path, zxid } = change
    const place = paths.parse(path)
    if (place.kind !== 'record') continue
    const { id } = place
    if (type === 'NodeDeleted') {
      emitted.delete(id)
      yield { kind: 'collected', id }
      continue
    }
    const node = await subscription.read(({ client }) => readNode(client, path, signal))
    const record = readRecord(node?.data ?? null)
    // The task was deleted meanwhile, or the session has ended. A later event reports that.
    if (!node || record === null) continue
    if (headOf(record) !== null) continue
    const known = emitted.get(id)
    const { mzxid } = node.stat
    // `isKnown`: the event has a zxid. ZooKeeper servers before 3.9 send none.
    const isKnown = zxid > 0
    if (known !== undefined && (isKnown ? zxid : mzxid) <= known.upTo) continue
    const { name, state, progress } = record
    // The attempt number for users. `record.attempt` also counts assignments that never started.
    const attempt = attemptOf(record)
    if (isKnown && mzxid > zxid) {
      // The task has changed again, and a later watch event reports that. All that is known about
      // this change is whether it created the task.
      if (type !== 'NodeCreated') continue
      emitted.set(id, { attempt: 0, upTo: zxid, state: 'wait' })
      yield { kind: 'waiting', id, name, attempt: 0, progress: undefined }
      continue
    }
    // The entry is kept after the task has ended, because the task may be retried.
    emitted.set(id, { attempt: record.attempt, upTo: mzxid, state })
    // An ended task's record is rewritten when it loses its input, a slow loop holds its result, or
    // a dependency is deleted.
    if (state !== 'wait' && known?.state === state && known.attempt === record.attempt) continue
    // The task may already have ended when its creation is handled here. Consumers still expect
    // `waiting` first.
    if (type === 'NodeCreated' && state !== 'wait') {
      yield { kind: 'waiting', id, name, attempt, progress: undefined }
    }
    // A write within the same attempt is progress. A new attempt number means that the task waits
    // again. If the task was added before this stream began, its previous attempt number is
    // unknown, and its first change counts as progress.
    const continues = type === 'NodeDataChanged' && (known === undefined || known.attempt === record.attempt)
    yield {
      kind: state === 'wait' ? (continues ? 'progress' : 'waiting') : state,
      id,
      name,
      attempt,
      progress: displayPart(progress),
    }
  }
}

/** A write of the bucket precedes the deletion of a job's head: see `deleteHead`. */
function isHeadDeletion(change: WatchNotice | 'gap', previous: WatchNotice | 'gap'): boolean {
  if (change === 'gap' || previous === 'gap' || change.type !== 'NodeDeleted') return false
  return previous.type === 'NodeDataChanged' && previous.path === parentOf(change.path)
}

/** What has been emitted for a task: its attempt and state, and the zxid of the last change. */
interface Emitted {
  readonly attempt: number
  readonly upTo: Zxid
  readonly state: RecordState
}
