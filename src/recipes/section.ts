// A *section* is the time in which a program works under a hold: until its callback settles, or it
// calls `release`. client/fence.ts describes what that means for the page's writes.

import { swallow } from '../base/debug.ts'
import type { Zxid } from '../base/zxid.ts'
import { unlessAborted } from '../client/abort.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import { type FencedSection, sectionsOf } from '../client/fence.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { settleOutcome } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import { sleep } from './deadline.ts'
import { type Hold, LockLostError, type OpenedHold } from './hold.ts'
import { StaleReads } from './stale-reads.ts'

/**
 * How long a section refuses all blind writes after the page has learned of its loss, in
 * milliseconds. Most sections end in this time. Refusing only changed nodes protects less, because
 * the next holder may have read a node that it has not written yet.
 */
const STRICT_MS = 5000
/** The most nodes that a section remembers as written by this page, and as read. */
const NODES_MAX = 10_000

export class Section implements FencedSection {
  /** The hold for the program. Its `release` ends the section. */
  readonly hold: Hold
  readonly path: string
  readonly #client: ZnodeClient
  readonly #clock: Clock
  readonly #what: string
  readonly #opened: OpenedHold
  /** The pending writes that were called in this section. */
  readonly #writes = new Set<Promise<void>>()
  /** The hold's node existed at this zxid, so no later holder had written anything yet. */
  #heldAt: Zxid
  /** The zxids of this page's writes after `#heldAt`, by path. */
  readonly #written = new Map<string, Zxid>()
  /** The nodes that the program has read under the hold, and not since its loss. Oldest first. */
  #read = new Set<string>()
  /** When the page learned that the hold's node is gone. */
  #lostAt: number | null = null
  #released: Promise<void> | null = null
  #isDeleting = false
  /** Aborts if the hold's node is gone before this page has deleted it. */
  readonly #loss = new AbortController()

  /** `what` names the hold in messages, such as `the lock "stock"`. */
  constructor({ client, clock }: Pick<RecipeContext, 'client' | 'clock'>, what: string, opened: OpenedHold) {
    this.#client = client
    this.#clock = clock
    this.#what = what
    this.#opened = opened
    this.path = opened.hold.token.path
    this.#heldAt = opened.hold.token.zxid
    const release = (): Promise<void> => {
      sectionsOf(client).delete(this)
      return this.surrender()
    }
    this.hold = { ...opened.hold, release, [Symbol.asyncDispose]: release }
    const lost = (): void => {
      // Closing the keeper gives up its holds on purpose, and its writes report that it is closed.
      if (client.state === 'closed') return
      this.#lostAt = clock.now()
      if (!this.#isDeleting) this.#loss.abort(opened.gone.reason)
    }
    if (opened.gone.aborted) lost()
    opened.gone.addEventListener('abort', lost)
  }

  /** Makes the section fence the keeper's writes. Call it if the hold excludes other pages. */
  protect(): this {
    sectionsOf(this.#client).add(this)
    scopeOf(this.#client).owned?.leaveToFence(this.path)
    return this
  }

  get state(): FencedSection['state'] {
    if (this.#lostAt === null) return 'held'
    return this.#clock.now() - this.#lostAt < STRICT_MS ? 'lost' : 'abandoned'
  }

  concerns(): boolean {
    return true
  }

  noteRead(path: string): void {
    this.#read.delete(path)
    if (this.#lostAt === null) this.#read.add(path)
    if (this.#read.size > NODES_MAX) this.#read.delete(this.#read.values().next().value as string)
  }

  retain(): () => void {
    let settle = (): void => undefined
    const write = new Promise<void>((resolve) => {
      settle = resolve
    })
    this.#writes.add(write)
    return () => {
      this.#writes.delete(write)
      settle()
    }
  }

  wrote(paths: readonly string[], zxid: Zxid, proof: 'guarded' | 'unguarded'): void {
    if (proof === 'guarded' && zxid > this.#heldAt) this.#heldAt = zxid
    if (proof === 'unguarded') for (const path of paths) this.#written.set(path, zxid)
    for (const [path, at] of this.#written) {
      if (at > this.#heldAt && this.#written.size <= NODES_MAX) break
      this.#written.delete(path)
    }
  }

  owns(path: string, mzxid: Zxid): boolean {
    return mzxid <= this.#heldAt || mzxid <= (this.#written.get(path) ?? this.#heldAt)
  }

  refusal(): Error {
    // A guard can fail before the watch reports the deletion.
    this.#opened.noteDeleted()
    const { loss } = this.#opened.gone.reason as LockLostError
    const remedy = 'Release the lost hold or let its callback end, acquire it again, and read the data again'
    const message = `The write was refused, because ${this.#what} is not held any more (${loss}) and another page may have had it since. ${remedy}.`
    return Object.assign(new LockLostError(this.#what, loss), { message, outcome: 'not-applied' })
  }

  /**
   * Aborts the hold's signal, and deletes its node when the pending writes have settled, so that
   * the next holder reads them. The section stays open. Idempotent.
   */
  surrender(): Promise<void> {
    if (this.#released !== null) return this.#released
    const { hold, gone, stop } = this.#opened
    const isInDoubt = hold.signal.aborted || scopeOf(this.#client).keeper.waiting?.isClear() === false
    const release = (): Promise<void> => {
      this.#isDeleting = true
      return hold.release()
    }
    stop()
    // A listener of the signal may have called `release`.
    if (this.#released !== null) return this.#released
    const pending = [...this.#writes]
    // After a sync, the hold's watch has reported whether the node has survived.
    if (isInDoubt && !gone.aborted) pending.push(settleOutcome(this.#client, this.path).catch(swallow()))
    this.#released = pending.length === 0 ? release() : unlessAborted(Promise.all(pending), gone).then(release, release)
    return this.#released
  }

  /** Ends this section in favour of one for the same node. Its `release` then does nothing. */
  handOver(next: Section): void {
    sectionsOf(this.#client).delete(this)
    this.#released = Promise.resolve()
    next.#heldAt = this.#heldAt
    next.#read = this.#read
    for (const [path, zxid] of this.#written) next.#written.set(path, zxid)
    for (const write of this.#writes) {
      next.#writes.add(write)
      void write.then(() => next.#writes.delete(write))
    }
  }

  /**
   * Prepares the end of a section whose work may still be running, because it has no callback.
   * Resolves when a loss is `STRICT_MS` old, or the signal aborts. Until it aborts, writes that
   * build on the section's reads stay fenced.
   */
  async windDown(signal: AbortSignal): Promise<void> {
    const { loss } = this.hold.signal.reason as LockLostError
    new StaleReads(this, this.#read, { what: this.#what, loss }).protect(sectionsOf(this.#client), signal)
    const left = this.#lostAt === null ? 0 : this.#lostAt + STRICT_MS - this.#clock.now()
    // The sleep only rejects when the signal aborts.
    if (left > 0) await sleep(this.#clock, left, signal).catch(swallow())
  }

  /**
   * Runs the callback, and releases the hold. Rejects with an AbortError as soon as another page
   * may have had the hold meanwhile. The callback keeps running then, and its section stays open.
   */
  run<T>(callback: (hold: Hold) => T | PromiseLike<T>): Promise<T> {
    const { signal } = this.#loss
    const lost = new Promise<never>((_, reject) => {
      const abort = (): void => reject(new DOMException((signal.reason as LockLostError).message, 'AbortError'))
      if (signal.aborted) abort()
      signal.addEventListener('abort', abort)
    })
    const work = async (): Promise<T> => {
      try {
        return await callback(this.hold)
      } finally {
        await this.hold.release()
      }
    }
    return Promise.race([lost, work()])
  }
}

/** Returns the section of a hold that protects the page's writes, unless it has been released. */
export const sectionOf = (client: ZnodeClient, { token }: Pick<Hold, 'token'>): Section | undefined =>
  [...sectionsOf(client)].find((one): one is Section => one instanceof Section && one.hold.token === token)

/** Ends the sections of a lock that this page has stolen from itself, or it could not write. */
export function endSections(client: ZnodeClient, queue: string): void {
  const sections = sectionsOf(client)
  for (const section of sections) if (section.path.startsWith(`${queue}/`)) sections.delete(section)
}
