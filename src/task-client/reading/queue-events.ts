import type { Zxid } from '../../base/zxid.ts'
import { eventsAcrossSessions } from '../../client/retrying/across-sessions.ts'
import { untilAnswered } from '../../client/retrying/retry.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { attemptOf, type RecordState, readRecord } from '../../task-model/records/task-record.ts'
import { displayPart } from '../../task-model/values/value.ts'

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

/** Implements `queue.events` with a recursive watch on the task records, across sessions. */
export async function* queueEvents(
  context: QueueContext,
  paths: QueuePaths,
  signal?: AbortSignal,
): AsyncGenerator<QueueEvent, void, undefined> {
  const emitted = new Map<string, Emitted>()
  const { client } = context
  // `eventsAcrossSessions` calls this once per session. Each session has its own client, so a
  // client other than the first one means that the session was replaced, and `resync` is due.
  const live = (session: QueueContext) => changes(session, paths, emitted, session.client !== client, signal)
  yield* eventsAcrossSessions(context, live, signal)
}

/**
 * Yields the changes during one session. With `resync`, it starts with a `resync` event, because
 * changes before this session were missed. For each watch event it reads the task's *record* (its
 * znode), whose state is `wait` until the task has ended. `emitted` suppresses duplicates.
 */
async function* changes(
  { client }: QueueContext,
  paths: QueuePaths,
  emitted: Map<string, Emitted>,
  resync: boolean,
  signal?: AbortSignal,
): AsyncGenerator<QueueEvent, void, undefined> {
  const notices = await untilAnswered(client, () =>
    client.watch(paths.tasks, { recursive: true, ...(signal === undefined ? {} : { signal }) }),
  )
  if (resync) yield { kind: 'resync' }
  for await (const { type, path, zxid } of notices) {
    if (type === 'lost') continue
    if (type === 'resync') {
      yield { kind: 'resync' }
      continue
    }
    const place = paths.parse(path)
    if (place.kind !== 'record') continue
    const { id } = place
    if (type === 'NodeDeleted') {
      emitted.delete(id)
      yield { kind: 'collected', id }
      continue
    }
    const node = await readNode(client, path, signal)
    const record = readRecord(node?.data ?? null)
    // The task was deleted meanwhile. A later watch event reports that.
    if (node === null || record === null) continue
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

/** What has been emitted for a task: its attempt and state, and the zxid of the last change. */
interface Emitted {
  readonly attempt: number
  readonly upTo: Zxid
  readonly state: RecordState
}
