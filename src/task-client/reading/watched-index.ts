/*
 * The base of the indexes that a page keeps of a queue. Watches collect the changes, and the next
 * call reads what they have outdated. An index reads nothing between calls. It belongs to one
 * session, and is dropped soon after its last use.
 */

import { swallow } from '../../base/debug.ts'
import type { Zxid } from '../../base/zxid.ts'
import { onAbort } from '../../client/abort.ts'
import type { WatchNotice } from '../../client/api.ts'
import type { Client } from '../../client/client.ts'
import { pinSession } from '../../client/retrying/across-sessions.ts'
import { scopeOf } from '../../client/scope.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import type { ReportContext } from '../../task-model/report-basis.ts'
import { watchBelow } from './watch-below.ts'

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
  if (!byQueue.has(name)) onAbort(index.dropped, () => byQueue.delete(name))
  byQueue.set(name, index)
  if (basis?.inUse.signal.aborted === false) onAbort(basis.inUse.signal, index.hold())
  return index
}

export abstract class WatchedIndex {
  protected readonly context: QueueContext
  protected readonly paths: QueuePaths
  /** True if changes may have been missed. */
  protected hasGap = true
  /** True while the watches report all changes. */
  #isWatching = false
  /** While they do not, the zxid up to which the changes are known. */
  #knownUpTo: Zxid | undefined
  /** The latest update, and the same one if it has not begun. */
  #latest: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | null = null
  #users = 0
  #keptFor = KEPT_FOR
  #cancelDrop = (): void => undefined
  readonly #drop = new AbortController()
  readonly dropped: AbortSignal = this.#drop.signal

  /** `roots` are the subtrees on which the index depends. */
  constructor(context: QueueContext, paths: QueuePaths, roots: readonly string[]) {
    this.context = pinSession(context)
    this.paths = paths
    const listener = (notice: WatchNotice): void => {
      const { type, zxid } = notice
      if (type === 'lost') this.#knownUpTo = zxid
      if (type === 'resync') this.hasGap = true
      if (type.startsWith('Node')) this.onChange(notice)
      else this.#isWatching = type !== 'lost' && this.#keptFor > 0
    }
    // Without its watches the index still serves the calls that use it, but is not kept.
    void Promise.race(roots.map((root) => watchBelow(this.context, root, listener, this.dropped)))
      .catch(swallow())
      .then(() => {
        this.#isWatching = false
        this.#keptFor = 0
        this.#dropIfUnused()
      })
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
    const drop = (): void => this.#drop.abort()
    if (this.#keptFor === 0) drop()
    else this.#cancelDrop = (clock.background ?? clock).after(this.#keptFor, drop)
  }

  /** Calls that arrive during an update share the next one, so each sees the writes before it. */
  protected catchUp(): Promise<void> {
    this.#next ??= this.#latest.then(() => this.#update())
    this.#latest = this.#next.catch(() => {
      // The callers get the error. The update may have stopped halfway.
      this.hasGap = true
    })
    return this.#next
  }

  async #update(): Promise<void> {
    this.#next = null
    await this.readFirst()
    let { hasGap } = this
    this.hasGap = false
    if (!this.#isWatching) {
      // Without a connection, the page's replica answers reads, and may move on without events.
      const { newestZxid } = this.context.client as Partial<Client>
      hasGap ||= newestZxid === undefined || newestZxid !== this.#knownUpTo
      this.#knownUpTo = newestZxid
    }
    await this.update(hasGap)
  }
}
