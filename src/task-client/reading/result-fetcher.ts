import { equalBytes } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { warnOnce } from '../../client/known-options.ts'
import { acrossSessions } from '../../client/retrying/across-sessions.ts'
import { sleep } from '../../recipes/deadline.ts'
import { type KnownTask, readTask } from '../../task-model/known-tasks.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { copyResult } from '../../task-model/result-copies.ts'
import { holdersOf, unreachableFile } from '../../task-model/values/file-holders.ts'
import { type FilePart, filesOf } from '../../task-model/values/file-part.ts'
import { fetchValue, missingFileMessage } from '../../task-model/values/files.ts'
import type { Value } from '../../task-model/values/value.ts'

/** How many results have their files prefetched ahead of the reader. */
const FETCHED_AHEAD = 8
/**
 * The pause before an unreachable result is tried again, in milliseconds. It grows with their
 * number.
 */
const RETRY_AFTER = 1000
const RETRY_AFTER_EACH = 5
/**
 * How much longer a fetcher that skips results waits once a transfer has found no source, in
 * milliseconds. The tree lists that source as open, so a link to it may be about to open.
 */
const LINK_WITHIN = 6000
/**
 * How long such a fetcher waits for progress otherwise, in milliseconds. A fetch that is queued
 * behind another one of the same file is never told that there is no source.
 */
const PROGRESS_WITHIN = 30_000

interface FetcherParts<Task> {
  readonly context: QueueContext
  readonly paths: QueuePaths
  readonly signal: AbortSignal
  /**
   * True for a task that the reader needs before all others, so that it must not wait for a place.
   */
  readonly isNext: (task: Task) => boolean
  /** Returns another value with the files of the task's result, to fetch in place of that. */
  readonly valueToFetch?: (task: Task) => Value
  /** `read` returns the result or throws, and frees the task's place. */
  readonly onFetched: (task: Task, read: () => unknown) => void
  /** Called if a task was retried or deleted, so that its files will never arrive. */
  readonly onReplaced: (task: Task) => void
  /** If present, a result whose file is unreachable is passed to this, and not tried again. */
  readonly onSkipped?: ((task: Task, missing: FilePart) => void) | undefined
}

/**
 * Fetches the files of results, a few ahead of their reader. A result that no open browser has
 * gives up its place and is skipped or tried again later, so that it blocks no reachable one.
 */
export class ResultFetcher<Task extends Pick<KnownTask, 'id' | 'record'>> {
  /** The tasks whose latest fetch has found no source, each with the missing file. */
  readonly unreachable = new Map<Task, FilePart>()
  readonly #parts: FetcherParts<Task>
  readonly #waiting = new Set<Task>()
  /** The holders of skipped files. A closed browser is listed as open until its session expires. */
  readonly #silent = new Set<string>()
  /** How many results are being fetched, or have been fetched and not yet read. */
  #places = 0
  /** When a transfer last made progress. That counts for all, since they may share a slow link. */
  #progressAt = Number.NEGATIVE_INFINITY

  constructor(parts: FetcherParts<Task>) {
    this.#parts = parts
  }

  add(task: Task): void {
    this.#waiting.add(task)
    if (this.#parts.isNext(task)) this.start(task)
    this.#fill()
  }

  /** Starts the task's fetch if that is waiting for a place. */
  start(task: Task): void {
    if (!this.#waiting.delete(task)) return
    this.#places++
    this.#fetch(task).catch((error: unknown) =>
      this.#deliver(task, () => {
        throw error
      }),
    )
  }

  #fill(): void {
    for (const task of this.#waiting) {
      if (this.#places >= FETCHED_AHEAD || this.#parts.signal.aborted) return
      this.start(task)
    }
  }

  #leave(): void {
    this.#places--
    this.#fill()
  }

  #deliver(task: Task, read: () => unknown): void {
    this.#parts.onFetched(task, () => {
      this.unreachable.delete(task)
      this.#leave()
      return read()
    })
  }

  async #fetch(task: Task): Promise<void> {
    const { context, paths, signal, onReplaced, onSkipped } = this.#parts
    const { id, record } = task
    // A transfer needs seconds to find that it has no source. Once one has, or if the reader does
    // not wait, the tree is asked first.
    const asksTree = this.unreachable.size > 0 || onSkipped !== undefined
    const lookUp = (session: QueueContext) => unreachableFile(session, filesOf(record.value), this.#silent)
    const known = asksTree ? await acrossSessions(context, lookUp, signal) : null
    const missing = known ?? (await this.#transfer(task))
    if (missing === undefined) return
    const current = await acrossSessions(context, ({ client }) => readTask(client, paths, id), signal)
    if (current === null || !equalBytes(current.record.value.bytes, record.value.bytes)) return onReplaced(task)
    if (onSkipped !== undefined) {
      if (known === null) {
        const holders = await acrossSessions(context, ({ client }) => holdersOf(client, [missing]), signal)
        for (const browser of holders.flat()) this.#silent.add(browser)
      }
      this.#leave()
      return onSkipped(task, missing)
    }
    if (this.unreachable.size === 0) warnOnce(`the result of task ${id} waits: ${missingFileMessage(missing)}`)
    this.unreachable.set(task, missing)
    this.#leave()
    // The wait only rejects when the reader has left.
    sleep(context.clock, RETRY_AFTER + RETRY_AFTER_EACH * this.unreachable.size, AbortSignal.any([signal]))
      .then(() => this.add(task))
      .catch(swallow())
  }

  /** Delivers the result, or else resolves with a file for which there is no source. */
  async #transfer(task: Task): Promise<FilePart | undefined> {
    const { context, paths, signal, onSkipped } = this.#parts
    const { clock } = context
    const stop = new AbortController()
    let missing: FilePart | undefined
    let stopTimer: (() => void) | undefined
    let withoutSource: FilePart | undefined
    const giveUp = (): void => {
      missing ??= withoutSource ?? filesOf(task.record.value)[0]
      stop.abort()
    }
    const giveUpIfStalledSince = (since: number): void => {
      if (onSkipped === undefined) return
      stopTimer?.()
      const limit = withoutSource === undefined ? PROGRESS_WITHIN : LINK_WITHIN
      stopTimer = clock.after(Math.max(0, since + limit - clock.now()), () =>
        this.#progressAt > since ? giveUpIfStalledSince(this.#progressAt) : giveUp(),
      )
    }
    const onWaiting = ([file]: readonly FilePart[]): void => {
      withoutSource = file
      if (file !== undefined && onSkipped === undefined) giveUp()
      giveUpIfStalledSince(clock.now())
    }
    giveUpIfStalledSince(clock.now())
    try {
      const value = await fetchValue(context, this.#parts.valueToFetch?.(task) ?? task.record.value, {
        signal: AbortSignal.any([signal, stop.signal]),
        onWaiting,
        onProgress: () => {
          this.#progressAt = clock.now()
        },
      })
      this.#deliver(task, () => value)
    } catch (error) {
      if (missing === undefined) throw error
      return missing
    } finally {
      stopTimer?.()
    }
    // The result is now here too, so its input may go. Otherwise that is deleted with the task.
    const { input, doneBy } = task.record
    if (input !== undefined && doneBy?.id !== context.files?.browser) copyResult(context, paths, task).catch(swallow())
    return undefined
  }
}
