// A page's view of its queues. Lists, indexes, jobs, events and stores subscribe to it, and set no
// watches themselves. They share one recursive watch for each subtree. The view reads nothing: it
// reports which znodes have changed, and when changes may have been missed, which is called a gap.

import { hasCode } from '../../base/errors.ts'
import type { Zxid } from '../../base/zxid.ts'
import { abortError } from '../../client/abort.ts'
import type { WatchNotice, ZnodeClient } from '../../client/api.ts'
import type { Client } from '../../client/client.ts'
import { acrossSessions, forReads, pinSession } from '../../client/retrying/across-sessions.ts'
import { sessionIsOver, untilConnected } from '../../client/retrying/retry.ts'
import { scopeOf } from '../../client/scope.ts'
import type { StreamOptions } from '../../client/watches.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'

/**
 * Why a watch reports changes from now on. `start`: it has just been set. `replay`: the connection
 * is back, and the missed changes were delivered. `gap`: it is back, but changes may be missing.
 */
export type WatchCause = 'start' | 'replay' | 'gap'

/** The callbacks are synchronous, so they get all earlier changes before the reply to a read. */
export interface Subscriber {
  /** The paths of the subtrees to watch. They must not overlap. */
  readonly roots: readonly string[]
  /** Ends the subscription. */
  readonly signal?: AbortSignal | undefined
  /** Called with each change of a znode. Returns true if `next` should resolve. */
  readonly onChange: (change: WatchNotice) => boolean
  /** Called when a watch has been set, or is back after a lost connection or session. */
  readonly onWatching?: (cause: WatchCause) => void
  /** Called when a watch was refused or has ended permanently. */
  readonly onEnd?: () => void
}

/**
 * Delivers the changes to one subscriber, also in later sessions unless the context is pinned. A
 * subscriber notes in `onChange` what is outdated. Its loop awaits `next`, and then reads that, or
 * everything if `takeInvalidation` returns true. So a slow subscriber delays no other.
 */
export class Subscription {
  /** Aborts when the subscriber has left. */
  readonly signal: AbortSignal
  readonly #context: QueueContext
  readonly #subscriber: Subscriber
  readonly #stop = new AbortController()
  readonly #news = new WakeSignal()
  /** The subtrees, and those among them whose watch has not been set yet. */
  readonly #roots = new Set<string>()
  readonly #starting: Set<string>
  #isInvalid = true
  /** Null while the watches report all changes. Otherwise, the zxid up to which they are known. */
  #interrupted: { knownUpTo?: Zxid | undefined } | null = {}
  #failure: { readonly error: unknown } | undefined

  constructor(context: QueueContext, subscriber: Subscriber) {
    this.#context = context
    this.#subscriber = subscriber
    this.signal = AbortSignal.any([this.#stop.signal, subscriber.signal ?? this.#stop.signal])
    this.#starting = new Set(subscriber.roots)
    for (const root of subscriber.roots) this.add(root)
  }

  /** Adds a subtree, unless the subscription has it already. */
  add(root: string): void {
    if (this.#roots.has(root)) return
    this.#roots.add(root)
    // A watch sends `resync` when it is set. Only the first time, no change was missed.
    let resync: WatchCause = 'start'
    const notify = (notice: WatchNotice): void => {
      if (notice.type === 'lost') this.#interrupted = { knownUpTo: notice.zxid }
      else if (notice.type === 'resumed') this.#onWatching(root, 'replay')
      else if (notice.type === 'resync') {
        this.#onWatching(root, resync)
        resync = 'gap'
      } else if (this.#subscriber.onChange(notice)) this.wake()
    }
    const inSession = ({ client }: QueueContext): Promise<never> =>
      SharedWatch.join(client, root, notify, this.signal).finally(() => {
        this.#interrupted ??= {}
        resync = 'gap'
      })
    acrossSessions(forReads(this.#context), inSession, this.signal).catch((error: unknown) => this.fail(error))
  }

  #onWatching(root: string, cause: WatchCause): void {
    if (this.#failure === undefined) this.#interrupted = null
    if (cause !== 'replay') this.#isInvalid = true
    this.#subscriber.onWatching?.(cause)
    this.#starting.delete(root)
    if (this.#starting.size === 0) this.wake()
  }

  /**
   * Resolves when the watches have been set, and later after a change, an interruption or `wake`.
   * Several of these count as one. Rejects once the signal has aborted or a watch has failed.
   */
  async next(): Promise<void> {
    if (this.#failure === undefined) await this.#news.wait()
    if (this.signal.aborted) throw abortError(this.signal)
    if (this.#failure !== undefined) throw this.#failure.error
  }

  wake(): void {
    this.#news.wake()
  }

  /** Makes `next` reject. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#interrupted ??= {}
    this.#subscriber.onEnd?.()
    this.wake()
  }

  /** Makes the subscriber read everything again, as a gap does. */
  invalidate(): void {
    this.#isInvalid = true
    this.wake()
  }

  /** Returns true if the subscriber must read everything: at first, and once after each gap. */
  takeInvalidation(): boolean {
    let isInvalid = this.#isInvalid
    this.#isInvalid = false
    if (this.#interrupted !== null) {
      // Without a connection, the page's replica answers reads, and may move on without events.
      const { newestZxid } = this.#context.client as Partial<Client>
      isInvalid ||= newestZxid === undefined || newestZxid !== this.#interrupted.knownUpTo
      this.#interrupted.knownUpTo = newestZxid
    }
    return isInvalid
  }

  /**
   * Runs `step` in the current session. Resolves with undefined if it fails for lack of a session,
   * because the subscriber is then told when the watches are back, or that they have ended.
   */
  async read<T>(step: (session: QueueContext) => Promise<T>): Promise<T | undefined> {
    const session = pinSession(this.#context)
    try {
      return await step(session)
    } catch (error) {
      if (sessionIsOver(error) && session.client.state !== 'connected') return undefined
      throw error
    }
  }

  [Symbol.dispose](): void {
    this.#stop.abort()
  }
}

type Listener = (notice: WatchNotice) => void

const sharedWatches = (): Map<string, SharedWatch> => new Map()

/** A session's watch of one subtree. It is removed when its last listener leaves. */
class SharedWatch {
  /** The listeners, each with the function that ends its `join`. */
  readonly #listeners = new Map<Listener, (error: unknown) => void>()
  readonly #stop = new AbortController()
  /** The latest notice about the connection. Undefined until the watch is set. */
  #status: WatchNotice | undefined

  /**
   * Calls `listener` with `resync` once the watch is set, and then with each of its notices.
   * Rejects when the watch is refused, the session ends, the signal aborts, or `listener` throws.
   */
  static join(client: ZnodeClient, root: string, listener: Listener, signal: AbortSignal): Promise<never> {
    if (signal.aborted) return Promise.reject(abortError(signal))
    const watches = scopeOf(client).part(sharedWatches)
    const watch = watches.get(root) ?? new SharedWatch(client, root)
    watches.set(root, watch)
    return new Promise((_, reject) => {
      const abort = (): void => leave(abortError(signal))
      const leave = (error: unknown): void => {
        reject(error)
        signal.removeEventListener('abort', abort)
        watch.#listeners.delete(listener)
        if (watch.#listeners.size > 0) return
        watches.delete(root)
        watch.#stop.abort()
      }
      signal.addEventListener('abort', abort)
      watch.#listeners.set(listener, leave)
      const status = watch.#status
      if (status !== undefined) listener({ ...status, type: 'resync' })
      if (status?.type === 'lost') listener(status)
    })
  }

  private constructor(client: ZnodeClient, root: string) {
    this.#run(client, root).catch((error: unknown) => {
      for (const leave of this.#listeners.values()) leave(error)
    })
  }

  async #run(client: ZnodeClient, root: string): Promise<void> {
    const { signal } = this.#stop
    const listener: Listener = (notice) => {
      if (!notice.type.startsWith('Node')) this.#status = notice
      for (const [one, leave] of this.#listeners) {
        try {
          one(notice)
        } catch (error) {
          leave(error)
        }
      }
    }
    const options: StreamOptions = { recursive: true, signal, listener }
    for (;;) {
      try {
        // With a listener, the stream reports only its end. It has no error if the signal has
        // aborted, which makes the next request fail, or if the application has removed the watch.
        const stream = await client.watch(root, options)
        await stream.next()
      } catch (error) {
        // A request also expires if it has waited a whole session timeout for the session to open.
        if (!hasCode(error, 'ConnectionLoss', 'SessionExpired')) throw error
        await untilConnected(client, signal)
      }
    }
  }
}
