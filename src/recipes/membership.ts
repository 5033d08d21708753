// Imported helpers: `NamedEphemeral` is an ephemeral node with a chosen name, which one session's
// users share by reference counting. `OwnData` holds the data that such a node should have.
// `acrossSessions` runs a function, and runs it again in the next session if its session expires.
// `untilAnswered` retries a step after a lost connection. A `WrongNames` table lists the valid
// options, each with wrong names for a "did you mean" hint.

import { swallow } from '../base/debug.ts'
import { KeeperError } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { jsonable } from '../base/jsonable.ts'
import { Opaque } from '../base/opaque.ts'
import { parentOf } from '../base/paths.ts'
import type { CallOptions, Data, NodeBytes, WatchNotice, ZnodeClient } from '../client/api.ts'
import { checkOptions, type WrongNames } from '../client/known-options.ts'
import { acrossSessions, eventsAcrossSessions, untilSessionEnds } from '../client/retrying/across-sessions.ts'
import { inKnownSession, repeatable } from '../client/retrying/after-stop.ts'
import { nonce, type RecipeContext } from '../client/retrying/context.ts'
import { childrenOf, type NodeData, readNodes } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import type { StreamOptions } from '../client/watches.ts'
import { checkWait, SIGNAL } from './arguments.ts'
import { NamedEphemeral, updateOwn } from './named-ephemeral.ts'
import { fromNodeName, toNodeName } from './node-name.ts'
import { OwnData } from './own-data.ts'
import { WakeSignal } from './wake-signal.ts'

export const GROUPS_ROOT = '/tk/groups'

const JOIN_OPTIONS: WrongNames<{ id?: string }> = { id: 'name memberId' }

/** How many more changed names than members a watcher remembers, before it reads all members. */
const CHANGED_SPARE = 1000

type MembersByName = Map<string, Member>

/** A member's id and path. `nodeOf` returns its node in one session, without creating it. */
interface Place {
  readonly id: string
  readonly path: string
  readonly own: OwnData
  readonly nodeOf: (client: ZnodeClient) => NamedEphemeral
}

/** A member of a {@link Group}. */
export interface Member {
  /** The id with which the member joined. */
  readonly id: string
  /** The member's data, or null if it has none. */
  readonly data: NodeBytes | null
  /**
   * The member's session. In JSON it appears as `0x` and 16 hexadecimal digits, as in `inspect()`.
   */
  readonly session: SessionId
  /** When the member's node was created, in milliseconds since 1970 by the leader's clock. */
  readonly since: number
}

/**
 * This page's membership in a {@link Group}. It lasts until `leave`, or until the keeper ends: when
 * a session ends, the member joins again in the next one. If another client deletes its node, the
 * member is absent until the next session. `await using` leaves the group.
 */
export interface Membership extends AsyncDisposable {
  /** The member's id. */
  readonly id: string
  /**
   * Replaces the member's data. The latest call wins, so calls need not be awaited one by one.
   *
   * @throws `KeeperError` with `NoNode` after `leave`, or if another client has deleted the
   * member's node.
   */
  update(data: Data): Promise<void>
  /**
   * Leaves the group, and resolves when the member's node is deleted. The node remains if another
   * `join` of this page with the same id still uses it. Idempotent.
   */
  leave(): Promise<void>
}

/**
 * A group of members, each with one ephemeral node. Get one from `keeper.membership`. Curator:
 * GroupMember; kazoo: Party.
 *
 * @example
 * ```ts
 * const editors = keeper.membership('editors')
 * const me = await editors.join(null, { id: 'ada' })
 * console.log((await editors.members()).map((member) => member.id)) // ['ada']
 * await me.leave()
 * ```
 */
export class Group extends Opaque {
  readonly #context: RecipeContext
  readonly #path: string

  /** @internal */
  constructor(context: RecipeContext, name: string, root: string = GROUPS_ROOT) {
    super()
    this.#context = context
    this.#path = `${root}/${toNodeName('name', name)}`
  }

  /**
   * Joins the group, by default with a random id. If a page joins twice with the same id, both
   * calls share one member, which has the latest data and stays until both have left.
   *
   * @throws `KeeperError` with `NodeExists` if another session has a member with this id. That may
   * be an earlier session of this page that has not expired yet.
   */
  async join(data: Data = null, options: { readonly id?: string } = {}): Promise<Membership> {
    const id = checkOptions(options, JOIN_OPTIONS).id ?? nonce(this.#context.random)
    const path = `${this.#path}/${toNodeName('id', id)}`
    const isExclusive = options.id !== undefined
    const nodeOf = (client: ZnodeClient) => new NamedEphemeral(client, path, { parentMode: 'container', isExclusive })
    const own = OwnData.use(this.#context.client, path)
    try {
      return await own.set(data, () =>
        inKnownSession(this.#context, 'other', () => this.#join({ id, path, own, nodeOf })),
      )
    } catch (error) {
      own.release()
      throw error
    }
  }

  async #join(place: Place): Promise<Membership> {
    const { id, path } = place
    const { client } = this.#context
    const node = place.nodeOf(client)
    const isCreated = await node.create(place.own).catch((error: unknown) => {
      // Not awaited: there may be no connection.
      node.release().catch(swallow())
      throw error
    })
    if (!isCreated) {
      await node.release()
      throw new KeeperError('NodeExists', `another session has the id ${id}: ${path}`, { path })
    }
    return this.#keep(place, node, client)
  }

  /**
   * Returns the Membership for a node that was just created, and recreates the node in each later
   * session.
   */
  #keep({ id, path, own, nodeOf }: Place, firstNode: NamedEphemeral, firstClient: ZnodeClient): Membership {
    let node = firstNode
    /** The client in whose session the node was created last. */
    let createdBy = firstClient
    const stop = new AbortController()
    let failure: unknown = null
    // Runs once in each session. `createWhenFree` first waits until the path is free, because the
    // node of this page's previous session may still exist.
    const stay = async ({ client }: RecipeContext): Promise<void> => {
      if (client !== createdBy) {
        node = nodeOf(client)
        await node.createWhenFree(own, stop.signal)
        createdBy = client
      }
      await untilSessionEnds(client, stop.signal)
    }
    acrossSessions(this.#context, stay, stop.signal).catch((error: unknown) => {
      // `leave` also aborts a wait for the id to become free, which is not a failure.
      if (!stop.signal.aborted) failure = error
    })
    const update = async (next: Data): Promise<void> => {
      if (failure !== null) throw failure
      if (stop.signal.aborted) throw new KeeperError('NoNode', undefined, { path })
      await own.set(next, async (content) => {
        const isOurs = await updateOwn(this.#context, { path, own }, content, stop.signal)
        if (!isOurs) throw new KeeperError('NoNode', undefined, { path })
      })
    }
    const leave = (): Promise<void> => {
      if (!stop.signal.aborted) own.release()
      stop.abort()
      return node.release()
    }
    return { id, update, leave, [Symbol.asyncDispose]: leave }
  }

  /**
   * Resolves with all members as the connected replica sees them, sorted by their URL-encoded ids.
   */
  async members(options: CallOptions = {}): Promise<readonly Member[]> {
    checkWait(options, SIGNAL)
    return repeatable(this.#context, () => this.#members(this.#context.client, options))
  }

  async #members(client: ZnodeClient, options: CallOptions): Promise<readonly Member[]> {
    const names = await childrenOf(client, this.#path, options.signal)
    return (await this.#read(client, names, options.signal)).filter((member) => member !== null)
  }

  /** Resolves with the member of each node name, or with null if it has left. */
  async #read(client: ZnodeClient, names: readonly string[], signal?: AbortSignal): Promise<(Member | null)[]> {
    const members = names.map((): Member | null => null)
    const take = (at: number, node: NodeData | null): void => {
      const id = fromNodeName(names[at] as string)
      members[at] = node && jsonable({ id, data: node.data, session: node.stat.ephemeralOwner, since: node.stat.ctime })
    }
    const paths = names.map((name) => `${this.#path}/${name}`)
    await readNodes(client, paths, take, signal)
    return members
  }

  /** Returns the members by node name, sorted, after reading those again that have changed. */
  async #reread(
    client: ZnodeClient,
    known: MembersByName,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<MembersByName> {
    const hasNewcomer = names.some((name) => !known.has(name))
    for (const [at, member] of (await this.#read(client, names, signal)).entries()) {
      if (member === null) known.delete(names[at] as string)
      else known.set(names[at] as string, member)
    }
    return hasNewcomer ? new Map([...known].sort(([a], [b]) => (a < b ? -1 : 1))) : known
  }

  /**
   * Yields the list of members now and after every change. A slow consumer gets only the newest
   * list. A member that has not changed may be the same object as in the previous list. The
   * iteration ends with `break` or `signal`, and throws when the keeper has ended.
   */
  async *watch(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<readonly Member[], void, undefined> {
    const { signal } = checkWait(options, SIGNAL)
    yield* eventsAcrossSessions(this.#context, ({ client }) => this.#lists(client, options), signal)
  }

  /** Yields the list of members now and after every change, during one session. */
  async *#lists(
    client: ZnodeClient,
    options: { readonly signal?: AbortSignal },
  ): AsyncGenerator<readonly Member[], void, undefined> {
    const stop = new AbortController()
    const { signal } = stop
    options.signal?.addEventListener('abort', () => stop.abort(), { signal })
    if (options.signal?.aborted) return
    const hasChanged = new WakeSignal()
    /** The names of the nodes to read again, or null if all of them must be read. */
    let changed: Set<string> | null = null
    let members: MembersByName = new Map()
    const listener = ({ type, path }: WatchNotice): void => {
      if (type === 'lost' || type === 'resumed' || type === 'resync') changed = null
      else if (parentOf(path) === this.#path) changed?.add(path.slice(this.#path.length + 1))
      // The set must not grow without limit while the consumer is busy.
      if (changed !== null && changed.size > members.size + CHANGED_SPARE) changed = null
      // `lost` only reports a broken connection. Another notice follows when it is back.
      if (type !== 'lost') hasChanged.wake()
    }
    // `end` gets the error with which the watch ends. The loop below throws it.
    let end: { readonly error: unknown } | null = null
    const endWith = (error: unknown): void => {
      end = { error }
      hasChanged.wake()
    }
    let listening: Promise<void> | null = null
    try {
      // The watch is set before the members are read, so that no change is missed. Its first notice
      // is a `resync`, which starts the loop.
      const terms: StreamOptions = { recursive: true, signal, listener }
      const stream = await untilAnswered(client, () => client.watch(this.#path, terms), signal)
      listening = stream.next().then(() => endWith(new KeeperError('Closed')), endWith)
      for (await hasChanged.wait(); !signal.aborted; await hasChanged.wait()) {
        if (end !== null) throw (end as { readonly error: unknown }).error
        const names = changed as Set<string> | null
        changed = new Set()
        if (names !== null) members = await this.#reread(client, members, [...names], signal)
        else members = await this.#reread(client, new Map(), await childrenOf(client, this.#path, signal), signal)
        yield [...members.values()]
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      // This also ends the watch.
      stop.abort()
      await listening
    }
  }
}
