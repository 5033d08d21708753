/*
 * The base of the indexes that a page keeps of a queue. An index notes the changes that the
 * view reports, and the next call reads what they have outdated. It reads nothing between calls.
 * It belongs to one session, and is dropped soon after its last use.
 */

import { onAbort } from '../../client/abort.ts'
import type { WatchNotice } from '../../client/api.ts'
import { pinSession } from '../../client/retrying/across-sessions.ts'
import { scopeOf } from '../../client/scope.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import type { ReportContext } from '../../task-model/report-basis.ts'
import { Subscription } from './queue-view.ts'

/** How long an index is kept after its last use, in milliseconds. */
export const KEPT_FOR = 5000

/** A value for each session and name of a queue. */
export type ByQueue<T> = () => Map<string, T>

/** Returns the session's index of the queue, and keeps it while the context's reading is in use. */
export function sharedIndex<T extends WatchedIndex>(
  indexes: ByQueue<T>,
  { client, basis }: ReportContext,
  { name }: QueuePaths,
  create: () => T,
): T {
  const byQueue = scopeOf(client).part(indexes)
  const index = byQueue.get(name) ?? create()
  if (!byQueue.has(name)) onAbort(index.subscription.signal, () => byQueue.delete(name))
  byQueue.set(name, index)
  if (basis?.inUse.signal.aborted === false) onAbort(basis.inUse.signal, index.hold())
  return index
}

export abstract class WatchedIndex {
  protected readonly context: QueueContext
  protected readonly paths: QueuePaths
  /** It ends when the index is dropped. */
  readonly subscription: Subscription
  /** Updates run one at a time. `#latest` is the last one queued, and `#next` has not begun yet. */
  #latest: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | null = null
  #users = 0
  #keptFor = KEPT_FOR
  #cancelDrop = (): void => undefined

  /** `roots` are the subtrees on which the index depends. */
  constructor(context: QueueContext, paths: QueuePaths, roots: readonly string[]) {
    this.context = pinSession(context)
    this.paths = paths
    const onChange = (change: WatchNotice): boolean => {
      this.onChange(change)
      return false
    }
    // Without its watches the index still serves the calls that use it, but is not kept.
    const onEnd = (): void => {
      this.#keptFor = 0
      this.#dropIfUnused()
    }
    this.subscription = new Subscription(this.context, { roots, onChange, onEnd })
  }

  /** Notes the change of a znode. */
  protected abstract onChange(notice: WatchNotice): void

  /** Reads what the noted changes have outdated, or everything after a gap. */
  protected abstract update(hasGap: boolean): Promise<void>

  /** The first read of an update. A server sends the events of earlier changes before its reply. */
  protected readFirst(): Promise<unknown> {
    return readNode(this.context.client, this.paths.ctl)
  }

  /** Keeps the index until the returned function is called. */
  hold(): () => void {
    this.#users++
    this.#cancelDrop()
    return () => {
      this.#users--
      this.#dropIfUnused()
    }
  }

  #dropIfUnused(): void {
    this.#cancelDrop()
    if (this.#users > 0) return
    const { clock } = this.context
    const drop = (): void => this.subscription[Symbol.dispose]()
    if (this.#keptFor === 0) drop()
    else this.#cancelDrop = (clock.background ?? clock).after(this.#keptFor, drop)
  }

  /** Calls that arrive during an update share the next one, so each sees the writes before it. */
  protected catchUp(): Promise<void> {
    this.#next ??= this.#latest.then(() => this.#update())
    // The callers get the error. The update may have stopped halfway.
    this.#latest = this.#next.catch(() => this.subscription.invalidate())
    return this.#next
  }

  async #update(): Promise<void> {
    this.#next = null
    await this.readFirst()
    await this.update(this.subscription.takeInvalidation())
  }
}
