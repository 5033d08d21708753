import type { Zxid } from '../../base/zxid.ts'
import { abortError } from '../../client/abort.ts'
import { eventsAcrossSessions } from '../../recipes/across-sessions.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { attemptOf, readRecord } from '../records/task-record.ts'
import { displayPart } from '../values/value.ts'

/**
 * A change of a task: `waiting` when it was added or waits for another attempt, `progress` when its
 * handler has reported something, its end, or `collected` when it was deleted. Each change comes
 * once, but of several in quick succession those between the first and the latest may be left out.
 * `resync`: changes may have been missed.
 */
export type QueueEvent =
  | {
      readonly kind: 'waiting' | 'progress' | 'done' | 'failed' | 'cancelled'
      readonly id: string
      readonly name: string
      readonly attempt: number
      readonly progress: unknown
    }
  | { readonly kind: 'collected'; readonly id: string }
  | { readonly kind: 'resync' }

export async function* queueEvents(
  context: QueueContext,
  paths: QueuePaths,
  signal?: AbortSignal,
): AsyncGenerator<QueueEvent, void, undefined> {
  const emitted = new Map<string, Emitted>()
  const { client } = context
  const live = (session: QueueContext) => changes(session, paths, emitted, session.client !== client, signal)
  yield* eventsAcrossSessions(context, live, signal)
  if (signal?.aborted) throw abortError(signal)
}

/**
 * The changes during one session. `resync`: begin with that event, because changes before this
 * session were missed.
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
    // The task was deleted meanwhile, and the notice of that follows.
    if (node === null || record === null) continue
    const known = emitted.get(id)
    const { mzxid } = node.stat
    // ZooKeeper servers before 3.9 do not say which change a notice is about.
    const isKnown = zxid > 0
    if (known !== undefined && (isKnown ? zxid : mzxid) <= known.upTo) continue
    const { name, state, progress } = record
    const attempt = attemptOf(record)
    if (isKnown && mzxid > zxid) {
      // The task has changed again, and the notice of that follows. All that is known of this
      // change is whether it has added the task.
      if (type !== 'NodeCreated') continue
      emitted.set(id, { attempt: 0, upTo: zxid })
      yield { kind: 'waiting', id, name, attempt: 0, progress: undefined }
      continue
    }
    // Kept after the end of the task, too, because it may be retried.
    emitted.set(id, { attempt: record.attempt, upTo: mzxid })
    // The first change of a task that was added before this stream began counts as progress,
    // because it is not known which attempt it had.
    if (type === 'NodeCreated' && state !== 'wait') {
      // A page of the previous release has run the task before it added it.
      yield { kind: 'waiting', id, name, attempt, progress: undefined }
    }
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

/** What was told of a task: its attempt, and up to which transaction. */
interface Emitted {
  readonly attempt: number
  readonly upTo: Zxid
}
