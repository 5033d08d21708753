import { hasCode } from '../../base/errors.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import { sleep } from '../../recipes/deadline.ts'
import { untilTrue } from '../../recipes/node-change.ts'
import { childrenOf, dataOrNull, deleteNode, type NodeData, readNodes } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import { LEADERS_DISPATCHER } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { hasLimits, readConfig } from '../records/queue-config.ts'
import { fence } from '../transitions.ts'

/** For how many milliseconds an answered write proves that the right continues. */
const PROVEN_FOR = 1000
/** For how many milliseconds a page does not ask again that could not get the right. */
const ASK_AGAIN_AFTER = 250

/**
 * A time by the monotonic clock, which may stop while the machine sleeps, and by the wall clock.
 */
interface Moment {
  readonly at: number
  readonly wall: number
}

/**
 * The right of a worker's page to run tasks without asking the dispatcher. There is one while the
 * queue has no limits, is not paused, and has its dispatcher in the leader's process. Then no task
 * waits that this worker could do: the dispatcher would have assigned it, if the worker has a free
 * slot.
 *
 * That no handler starts after a `pause()` has resolved rests on three rules:
 *
 * 1. The page watches the configuration and the dispatcher. The event of a change comes before the
 *    reply to any later write, and ends the right.
 * 2. The right ends PROVEN_FOR after the page has sent the last write that was answered. So it also
 *    ends in a page that sleeps or hears nothing.
 * 3. While a page has the right, the node `a/<wid>/own` exists. `pause()` waits until the pages
 *    have deleted theirs, or until their rights have ended by rule 2.
 */
export class RunRight {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #path: string
  readonly #unsubscribe = new AbortController()
  /** Null: there is no right. */
  #proven: Moment | null = null
  /** The dispatcher's term in which this page got the right: see `fence`. */
  #term = 0
  /** How often the right was lost. */
  #losses = 0
  /** How many deletions of its node are in progress. */
  #deletions = 0
  #asking: Promise<void> | null = null
  #refusedAt = Number.NEGATIVE_INFINITY

  constructor(context: QueueContext, paths: QueuePaths, wid: string) {
    this.#context = context
    this.#paths = paths
    this.#path = paths.right(wid)
    context.client.onState(({ state }) => (state === 'connected' ? undefined : this.#lose()), {
      signal: this.#unsubscribe.signal,
    })
  }

  get #now(): Moment {
    return { at: this.#context.clock.now(), wall: this.#context.wallTime() }
  }

  /** May a handler start now? */
  get isThere(): boolean {
    const { at, wall } = this.#now
    const proven = this.#proven
    return proven !== null && at - proven.at < PROVEN_FOR && Math.abs(wall - proven.wall) < PROVEN_FOR
  }

  /**
   * Resolves immediately if the right is there, or cannot be had now. Otherwise this takes a write,
   * with which the page gets the right or proves that it still has it. `refresh`: in any case. Then
   * the page has seen all leases that it was given before the call.
   */
  async obtain(refresh = false): Promise<void> {
    const { client, clock } = this.#context
    if (refresh) await this.#asking
    if ((this.isThere && !refresh) || client.state !== 'connected' || this.#unsubscribe.signal.aborted) return
    // A deletion that is repeated would take away the next right's node.
    if (this.#deletions > 0 || clock.now() - this.#refusedAt < ASK_AGAIN_AFTER) return
    this.#asking ??= this.#ask().finally(() => {
      this.#asking = null
      if (!this.isThere) this.#refusedAt = clock.now()
    })
    await this.#asking
  }

  /** Returns the result of a write, which proves the right if the page still has it then. */
  async prove<T>(write: () => Promise<T>): Promise<T> {
    const sent = this.#now
    const losses = this.#losses
    const result = await write()
    if (this.#losses === losses && this.#proven !== null && this.#proven.at < sent.at) this.#proven = sent
    return result
  }

  /**
   * Is to be committed with a lease that this page creates: refused if another dispatcher is in
   * charge by now, which may not expect that.
   */
  get fence(): Op {
    return fence(this.#paths, this.#term)
  }

  readonly #lose = (): void => {
    this.#losses++
    if (this.#proven === null) return
    this.#proven = null
    this.#deletions++
    // If this fails, the node goes with the session, and others wait no longer than PROVEN_FOR.
    deleteNode(this.#context.client, this.#path)
      .catch(() => undefined)
      .finally(() => this.#deletions--)
  }

  async #ask(): Promise<void> {
    const { client } = this.#context
    try {
      if (this.#proven !== null) await this.prove(() => client.setData(this.#path, null))
      else await this.#acquire(client)
    } catch {
      // The tasks go the usual way, and the next one asks again.
      this.#lose()
    }
  }

  async #acquire(client: ZnodeClient): Promise<void> {
    // Before the reads: one of them may be answered, and what it has read may change, while the
    // other one is still in progress.
    const losses = this.#losses
    const watch = { watch: this.#lose }
    const [config, lead, inLeader, ctl] = await Promise.all([
      client.getData(this.#paths.root, watch),
      dataOrNull(client, this.#paths.lead, watch),
      dataOrNull(client, LEADERS_DISPATCHER),
      dataOrNull(client, this.#paths.ctl),
    ])
    if (this.#losses !== losses || lead === null || ctl === null || hasLimits(readConfig(config.data))) return
    // Any other dispatcher may see a task before it sees the lease that was created with it.
    if (inLeader?.stat.ephemeralOwner !== lead.stat.ephemeralOwner) return
    this.#term = ctl.stat.version
    const sent = this.#now
    try {
      await client.create(this.#path, null, { mode: 'ephemeral' })
    } catch (error) {
      // A node that was to be deleted still exists, or the reply to an earlier request was lost.
      if (hasCode(error, 'NodeExists')) await deleteNode(client, this.#path)
      return
    }
    this.#proven = sent
    if (this.#losses !== losses || this.#unsubscribe.signal.aborted) this.#lose()
  }

  /** Gives the right back permanently. Resolves when its node is gone. */
  async end(): Promise<void> {
    this.#unsubscribe.abort()
    this.#proven = null
    await deleteNode(this.#context.client, this.#path)
  }
}

/**
 * Resolves when no page has a right any more that it got before the change `since` of the
 * configuration.
 */
export async function untilRightsEnd(
  { client, clock }: Pick<QueueContext, 'client' | 'clock'>,
  paths: QueuePaths,
  since: number,
): Promise<void> {
  const stop = new AbortController()
  // The clocks of two machines may differ a little in speed.
  const timeout = sleep(clock, PROVEN_FOR * 1.1, stop.signal)
  const isOver = (right: NodeData | null): boolean => right === null || right.stat.czxid > since
  const untilOver = (path: string) =>
    untilTrue(client, async (watch) => isOver(await dataOrNull(client, path, { watch })), stop.signal)
  const findAll = async (): Promise<readonly string[]> => {
    const wids = await untilAnswered(client, () => childrenOf(client, paths.mailboxes))
    const nodes = wids.map((wid) => paths.right(wid))
    const there: string[] = []
    await readNodes(client, nodes, (at, node) => void (isOver(node) || there.push(nodes[at] as string)))
    return there
  }
  const gone = findAll()
    .then((nodes) => Promise.all(nodes.map(untilOver)))
    // This session has ended, and cannot tell.
    .catch(() => timeout)
  try {
    await Promise.race([gone, timeout])
  } finally {
    stop.abort()
  }
}
