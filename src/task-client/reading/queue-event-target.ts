import { TypedEventTarget } from '../../client/typed-event-target.ts'
import type { QueueEvent } from './queue-events.ts'

type Kind = QueueEvent['kind']
type ChangeOf<K, E = QueueEvent> = E extends { readonly kind: infer Kinds } ? (K extends Kinds ? E : never) : never
/**
 * The event of type `K` of a {@link QueueEventTarget}. Its `detail` is the {@link QueueEvent}. For
 * `end`, it is the error that has ended the events.
 */
export type QueueEventFor<K extends Kind | 'end'> = CustomEvent<K extends 'end' ? unknown : ChangeOf<K>>

/**
 * The EventTarget that `queue.listen` returns. It dispatches an event for each change of a task,
 * with the change's `kind` as the event type. It dispatches `end` when no more events will follow,
 * for example because the keeper was closed. Once the signal that was passed to `listen` has
 * aborted, it dispatches nothing, not even `end`.
 */
export class QueueEventTarget extends TypedEventTarget<{ [K in Kind | 'end']: QueueEventFor<K> }> {}

/** Dispatches the changes as events, until they end or the signal aborts. */
export function eventTargetOf(changes: AsyncIterable<QueueEvent>, signal?: AbortSignal): QueueEventTarget {
  const target = new QueueEventTarget()
  const dispatch = async (): Promise<void> => {
    for await (const detail of changes) target.dispatchEvent(new CustomEvent(detail.kind, { detail }))
  }
  dispatch().catch((error: unknown) => {
    if (!signal?.aborted) target.dispatchEvent(new CustomEvent('end', { detail: error }))
  })
  return target
}
