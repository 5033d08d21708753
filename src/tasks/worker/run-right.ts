import { hasCode } from '../../base/errors.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { sleep } from '../../recipes/deadline.ts'
import { untilTrue } from '../../recipes/node-change.ts'
import { childrenOf, dataOrNull, deleteNode, type NodeData, readNodes } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { limitsStarts, readConfig } from '../records/queue-config.ts'
import { RIGHT_PROVEN_FOR as PROVEN_FOR } from '../records/worker-record.ts'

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
 * A worker's right to start prefetched and speculative runs, whose start the dispatcher does not
 * decide. A worker can get it while the queue is not paused and does not limit starts. Pages of the
 * previous release use the same node to run their own quick tasks.
 *
 * That no such handler starts after a `pause()` has resolved rests on three rules:
 *
 * 1. The page watches the configuration. The event of a change comes before the reply to any later
 *    write, and ends the right.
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
  /** How often the right was lost. */
  #losses = 0
  /** How many deletions of its node are in progress. */
  #deletions = 0
  /** When the latest write was sent that proves the right once it is answered. */
  #lastSentAt = Number.NEGATIVE_INFINITY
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
   * with which the page gets the right or proves that it still has it.
   */
  async obtain(): Promise<void> {
    if (!this.isThere) await this.#renew()
  }

  /** Gets or renews the right in the background, unless more than half of its time is left. */
  keepFresh(): void {
    const sent = this.#proven === null ? Number.NEGATIVE_INFINITY : this.#lastSentAt
    if (this.#context.clock.now() - sent > PROVEN_FOR / 2) void this.#renew()
  }

  async #renew(): Promise<void> {
    const { client, clock } = this.#context
    if (client.state !== 'connected' || this.#unsubscribe.signal.aborted) return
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
    this.#lastSentAt = sent.at
    const result = await write()
    if (this.#losses === losses && this.#proven !== null && this.#proven.at < sent.at) this.#proven = sent
    return result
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
      // Prefetched tasks are given back, and the next one asks again.
      this.#lose()
    }
  }

  async #acquire(client: ZnodeClient): Promise<void> {
    const losses = this.#losses
    const config = await client.getData(this.#paths.root, { watch: this.#lose })
    if (this.#losses !== losses || limitsStarts(readConfig(config.data))) return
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
