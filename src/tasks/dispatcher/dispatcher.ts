/*
 * Assigns the waiting tasks of all queues to workers, and ends those that take too long.
 *
 * Begin here. A Dispatcher finds the queues and has a QueueDispatcher for each
 * (queue-dispatcher.ts), which is elected for a term. What to do is decided by state.ts, which is
 * pure: facts go in, orders come out. term.ts commits them, as steps of ../transitions.ts.
 *
 * A new task comes in by `take`, and is assigned within that call: prepared-facts.ts reports it to
 * state.ts, and `nextAssigns` says which lease to create. The main loop of QueueDispatcher does the
 * rest, and assigns what was delayed or refused.
 */
import { hasCode } from '../../base/errors.ts'
import type { PreparedChange } from '../../base/prepared-change.ts'
import type { Op } from '../../client/api.ts'
import { warnOnce } from '../../client/known-options.ts'
import { childrenOf, deleteNode, readNodes } from '../../recipes/nodes.ts'
import { sessionIsOver, untilAnswered } from '../../recipes/retry.ts'
import { isWord } from '../names.ts'
import { LEADERS_DISPATCHER } from '../nodes.ts'
import type { DispatcherContext } from '../queue-context.ts'
import { QUEUES_ROOT, QueuePaths, queueOf } from '../queue-paths.ts'
import { Loads } from './loads.ts'
import { QueueDispatcher } from './queue-dispatcher.ts'

export interface DispatcherOptions {
  /**
   * How many ended tasks each queue keeps. Older ones are deleted, though not within ten seconds of
   * their end. Default: the latest 1000, and those of the last five minutes while all together have
   * at most 32 MiB. Failed tasks are not counted, and have a limit of their own: `keepFailed` of
   * the queue's configuration.
   */
  readonly keep?: number
  /**
   * Takes over from the dispatcher that is in charge now, instead of waiting for its end. For the
   * dispatcher in the leader's process, which sees every change first. Default false.
   */
  readonly depose?: boolean
  /**
   * Called with errors that should not happen, such as a missing permission. Dispatching continues,
   * unless `ended` resolves. By default the console names each of them once.
   */
  readonly onProblem?: (problem: unknown) => void
}

/**
 * How many queues are loaded concurrently. In the leader's process all of them share one round of
 * the ensemble. A ZooKeeper server would close the connection if it were asked for too much.
 */
const START_CONCURRENCY = 32
const READ_CONCURRENCY = 4

/** The pause before the dispatcher tries again to create its node, in milliseconds. */
const ANNOUNCE_RETRY_MS = 500

const warnOfProblem = (problem: unknown): void =>
  warnOnce(`tasks may have to wait, because their dispatcher has a problem: ${String(problem)}`)

/** `keep`: null if it was left out. */
export type CheckedOptions = Required<Omit<DispatcherOptions, 'keep'>> & { readonly keep: number | null }

/**
 * Assigns tasks to workers, for all queues. It works as an ordinary client with a session of its
 * own. Several dispatchers may run; each queue has one in charge. If two believe that they are, the
 * fence refuses what the older one writes: that costs time, and does no harm.
 */
export class Dispatcher {
  readonly #context: DispatcherContext
  readonly #options: CheckedOptions
  readonly #queues = new Map<string, QueueDispatcher>()
  readonly #loads: Loads
  readonly #stop = new AbortController()
  #resolveEnded: () => void = () => {}
  /**
   * Resolves when this dispatcher has ended: after `stop`, because its session is over, because the
   * replica in its process no longer leads, or after an error in following the changes. To
   * continue, start another one with another client.
   */
  readonly ended: Promise<void>

  constructor(context: DispatcherContext, options: DispatcherOptions = {}) {
    this.#context = context
    this.#loads = new Loads(context.nodeAt === undefined ? READ_CONCURRENCY : START_CONCURRENCY)
    this.#options = {
      keep: options.keep ?? null,
      depose: options.depose ?? false,
      onProblem: options.onProblem ?? warnOfProblem,
    }
    this.ended = new Promise((resolve) => {
      this.#resolveEnded = resolve
    })
  }

  /**
   * Resolves when it follows all changes of the queues. It continues until `stop`, or until its
   * session is over.
   */
  async start(): Promise<void> {
    const { signal } = this.#stop
    const { client, followPrepared } = this.#context
    const end = (): void => void this.stop().catch(this.#options.onProblem)
    client.onState(({ state }) => (state === 'lost' || state === 'closed' ? end() : undefined), { signal })
    const listener = (changes: readonly PreparedChange[] | null): boolean => {
      if (changes !== null) return this.#take(changes)
      // The replica no longer leads.
      end()
      return false
    }
    await followPrepared(QUEUES_ROOT, listener, {
      signal,
      missed: () => this.#reload().catch(this.#fail),
      failed: this.#fail,
    })
    // All that the leader prepared before this check has been applied when the check is answered,
    // whether the node exists or not. So `#discover` finds the queues that were made before
    // `followPrepared`.
    const check: Op = { op: 'check', path: QUEUES_ROOT, version: -1 }
    await untilAnswered(client, () => client.multi([check])).catch((error) => {
      if (!hasCode(error, 'NoNode')) throw error
    })
    return this.#discover()
  }

  /** Starts, and resolves when it has ended. An error at the start ends it, too. */
  async run(): Promise<void> {
    await this.start().catch(this.#fail)
    await this.ended
  }

  readonly #fail = (error: unknown): void => {
    const { onProblem } = this.#options
    if (!sessionIsOver(error) && !this.#stop.signal.aborted) onProblem(error)
    this.stop().catch(onProblem)
  }

  /** Resolves when nothing more is written. Idempotent. */
  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all([...this.#queues.values()].map((queue) => queue.stop()))
    this.#resolveEnded()
  }

  /** Passes each queue its changes, in order. Returns true if tasks were assigned immediately. */
  #take(changes: readonly PreparedChange[]): boolean {
    let hasAssigned = false
    try {
      for (let from = 0; from < changes.length; ) {
        const { path } = changes[from] as PreparedChange
        const name = queueOf(path) ?? ''
        let to = from + 1
        while (to < changes.length && queueOf((changes[to] as PreparedChange).path) === name) to++
        if (this.#queue(name)?.take(changes.slice(from, to)) === true) hasAssigned = true
        from = to
      }
    } catch (error) {
      // This runs within a turn of the replica, which must continue. The next dispatcher reads what
      // this one has missed.
      this.#fail(error)
    }
    return hasAssigned
  }

  /**
   * Creates the node by which pages see that the leader's process dispatches. Pages of the previous
   * release run their own quick tasks only then.
   */
  async #announce(): Promise<void> {
    const { client, clock } = this.#context
    while (!this.#stop.signal.aborted) {
      try {
        // The node may belong to the previous dispatcher, whose session lasts a little longer.
        await deleteNode(client, LEADERS_DISPATCHER)
        await client.create(LEADERS_DISPATCHER, null, { mode: 'ephemeral' })
        return
      } catch (error) {
        if (sessionIsOver(error)) return
      }
      await new Promise<void>((resolve) => void clock.after(ANNOUNCE_RETRY_MS, resolve))
    }
  }

  /** Changes may be missing. */
  async #reload(): Promise<void> {
    for (const queue of this.#queues.values()) queue.endTerm()
    await this.#discover()
  }

  /** Begins with the queues that have workers: in the others no task waits for this dispatcher. */
  async #discover(): Promise<void> {
    const { client, nodeAt } = this.#context
    const names = (await childrenOf(client, QUEUES_ROOT)).filter(isWord)
    // In the leader's process each queue knows by itself whether it is urgent.
    if (nodeAt !== undefined) return names.forEach((name) => void this.#queue(name))
    const later: string[] = []
    const workersOf = (at: number) => new QueuePaths(names[at] as string).workers
    await readNodes(
      client,
      names.map((_, at) => workersOf(at)),
      (at, node) => {
        const name = names[at] as string
        if (node?.stat.numChildren) this.#queue(name)
        else later.push(name)
      },
    )
    for (const name of later) this.#queue(name)
  }

  #queue(name: string): QueueDispatcher | null {
    if (!isWord(name) || this.#stop.signal.aborted) return null
    let queue = this.#queues.get(name)
    if (queue === undefined) {
      if (this.#queues.size === 0 && this.#context.nodeAt !== undefined) void this.#announce()
      queue = new QueueDispatcher(this.#context, name, this.#options, this.#loads)
      this.#queues.set(name, queue)
      queue.start()
    }
    return queue
  }
}
