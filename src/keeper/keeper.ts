import './async-dispose.ts'
import { KeeperError } from '../base/errors.ts'
import type { ReplicaId, SessionId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type {
  Acl,
  CallOptions,
  ClientState,
  CreateOptions,
  Data,
  Op,
  OpResult,
  ReadOp,
  ReadOpResult,
  ReadOptions,
  Stat,
  StateChange,
  VersionOptions,
  WatchNotice,
  ZnodeClient,
} from '../client/api.ts'
import type { KeyPair } from '../client/key-auth.ts'
import { checkOptions } from '../client/known-options.ts'
import { Barrier, DoubleBarrier } from '../recipes/barrier.ts'
import { Cache } from '../recipes/cache.ts'
import { Cell } from '../recipes/cell.ts'
import { Counter, IdGenerator } from '../recipes/counter.ts'
import { Election } from '../recipes/election.ts'
import { CountdownLatch } from '../recipes/latch.ts'
import type { Leases } from '../recipes/lease.ts'
import { Locks } from '../recipes/locks.ts'
import { Group } from '../recipes/membership.ts'
import { Partition } from '../recipes/partition.ts'
import { PlainQueue } from '../recipes/plain-queue.ts'
import { keepPresent, type Presence } from '../recipes/presence.ts'
import { Semaphore } from '../recipes/semaphore.ts'
import { Services } from '../recipes/services.ts'
import { lazyQueue } from '../tasks/queue/lazy-queue.ts'
import type { TaskQueue, TaskQueueOptions } from '../tasks/queue/task-queue.ts'
import type { TaskMap } from '../tasks/task-types.ts'
import type { Inspection, KeeperOpenOptions } from './api.ts'
import type { Channel } from './channels/channel.ts'
import { LazyChannels } from './channels/lazy-channels.ts'
import { KeeperEventSource, keeperEvent } from './events.ts'
import type { GroupOptions } from './joining/groups.ts'
import type { InvitationOptions } from './joining/invitation.ts'
import { backgroundChunk, loadChunk, networkChunk } from './lazy.ts'
import type { TimedNotice } from './notices.ts'
import { type KeeperParts, openKeeper, startMember } from './open-keeper.ts'
import { type CheckedOptions, checkOpenOptions, ELECTION, IDS, warnOfUnused } from './options.ts'
import type { ChangeSecretOptions } from './secret/change-secret.ts'

const ignore = (): void => undefined

/** What a keeper does for a page, as an interface: a test can put another object in its place. */
export interface KeeperBase
  extends ZnodeClient,
    Pick<Keeper, 'ensemble' | 'inspect' | 'stepDown' | 'reconfig' | 'invitation'> {
  /** See `Keeper.recover`. */
  recover(options: { readonly force: true }): Promise<KeeperBase>
}

/**
 * A page's connection to its ensemble. The page is a client of a replica in its own worker, of
 * another page's replica, or of ZooKeeper servers. A keeper provides access to the tree of znodes,
 * to recipes and task queues that are built on it, and to the state of the page itself. Recipes and
 * queues are shared by name: all pages of the ensemble that give the same name use the same one.
 *
 * Fires `state`, `ensemble`, `notice` and `progress`: see KeeperEvents.
 */
export class Keeper extends KeeperEventSource implements KeeperBase {
  /** The ensemble's name, as it was given. */
  readonly ensemble: string
  /** Locks, shared and exclusive. */
  readonly locks: Locks
  /** Services that pages offer, and others find. */
  readonly services: Services
  /** Locks for a limited time, which outlive the page that holds them. */
  readonly leases: Leases
  /**
   * The latest 50 notices of this page, the oldest first, also those from before `open` resolved.
   */
  readonly notices: readonly TimedNotice[]
  readonly #parts: KeeperParts
  readonly #channels: LazyChannels
  /**
   * Ends this page's task dispatcher. Pages have one only where ZooKeeper servers serve them
   * (option `server`).
   */
  #stopDispatching: (() => Promise<void>) | null = null
  #closing: Promise<void> | null = null

  /** Resolves when `forget` knows how the latest keeper was opened. */
  static #attended: Promise<void> | null = null

  /**
   * Opens this page's keeper, and resolves when it has a session. Without a quorum it waits, and a
   * notice says so. Rejects with:
   * - `BadArguments`, or `Unsupported` where the browser lacks something: the message names it;
   * - `NoNode`: `create` is `never`, and there is no such ensemble (with `signaling` it waits for a
   *   member instead);
   * - `WrongSecret`: its members, or what this browser holds of it, have another secret (a page
   *   without a replica waits instead, with the notice `LinkFailed`); or the secret was changed;
   * - `TooManySessions`: the ensemble takes no more sessions; or this page has no replica, and no
   *   member (with `server`: the proxy) has a place for another client;
   * - `WorkerFailed`, `StorageFailed`, `UpdateNeeded`, or `Aborted` by `signal`.
   */
  static async open(options: KeeperOpenOptions): Promise<Keeper> {
    const checked = checkOpenOptions(options)
    warnOfUnused(options, ['force'], 'it is for Keeper.recover')
    return Keeper.#open(checked)
  }

  /**
   * As `open`, into the ensemble of an `invitation`: any text or address that contains what a
   * member got from `keeper.invitation`. The page becomes a member or a client, as the invitation
   * says, and never creates an ensemble. Where members find each other by an application's own
   * Signaling, `options` must have it. Rejects with `BadArguments` also where the text is no
   * invitation, and with `NoNode` where it is from a page without `signaling` in another browser.
   */
  static async join(
    invitation: string | URL,
    options: Omit<KeeperOpenOptions, 'ensemble' | 'role' | 'secret' | 'create' | 'server'> = {},
  ): Promise<Keeper> {
    // Most invitations are for other browsers, so this code is needed next.
    networkChunk().catch(ignore)
    return Keeper.#open(await (await backgroundChunk()).joining(invitation, options))
  }

  /**
   * Opens the visitor's own group of devices: the one of the invitation in the page's address, else
   * the one that this browser remembers in localStorage, else a new one with a random name and
   * secret. It also follows a link that is pasted into the open tab. `onInvitation` decides whether
   * a link replaces the remembered group. Rejects as `open` and `join` do.
   */
  static async openGroup(options: GroupOptions): Promise<Keeper> {
    return (await backgroundChunk()).openGroup(options, Keeper)
  }

  /**
   * As `keeper.recover`, for a page that cannot have a keeper, because `open` waits for a quorum.
   * End that `open` by its `signal` first and await its rejection, else this rejects with
   * `StillRunning`. Rejects with `NoNode` where this browser holds no replica of the ensemble.
   */
  static async recover(options: KeeperOpenOptions & { readonly force: true }): Promise<Keeper> {
    const checked = checkOpenOptions(options)
    const { demandForce, heldEnsembleToFork } = await backgroundChunk()
    demandForce(options)
    return Keeper.#open({ ...checked, fork: await heldEnsembleToFork(checked, startMember) })
  }

  /**
   * For a user who signs out: deletes what this browser holds of the ensemble, with the files of
   * its tasks, and ends all keepers that have it open here, with the notice `Removed`. Where this
   * page has had it open, the name is enough; else give the options of `open`. First the votes of
   * this browser, and what the others lack, go to a page of another browser, to a gateway, or to a
   * signaling server that has the vote. If none is there within 10 s, this rejects with
   * `BadArguments`, whose message names the devices that could not continue, and nothing is
   * deleted. `force`: delete it all the same. What `openGroup` has remembered is deleted too.
   * Servers keep what they have, and the application its own secret.
   */
  static async forget(options: KeeperOpenOptions & { readonly force?: boolean }): Promise<void> {
    checkOpenOptions(options)
    await Keeper.#attended
    return (await backgroundChunk()).forget(options, (terms) => Keeper.#open(terms))
  }

  static async #open(options: CheckedOptions): Promise<Keeper> {
    const keeper = await openKeeper(options, (parts) => new Keeper(parts))
    const end = (reason: string): void => {
      keeper.#closing ??= keeper.#close(reason)
    }
    Keeper.#attended = backgroundChunk().then(({ attend }) => attend(keeper, options, end), ignore)
    return keeper
  }

  private constructor(parts: KeeperParts) {
    super()
    const { options, sessions, context } = parts
    this.#parts = parts
    this.#channels = new LazyChannels(parts)
    this.ensemble = options.ensemble
    this.notices = parts.notices
    this.locks = new Locks(context)
    this.services = new Services(context, this.#channels.calls)
    let leases: Leases | undefined
    this.leases = {
      obtain: async (...terms) => {
        if (leases === undefined) {
          const { LeaseRecipe } = await loadChunk('leases', import('../recipes/lease.ts'))
          leases ??= new LeaseRecipe(context)
        }
        return leases.obtain(...terms)
      },
    }
    sessions.onState((change) => this.dispatchEvent(keeperEvent('state', change)))
  }

  /** The client of the present session. When a session is over, the keeper asks for another one. */
  get #client(): ZnodeClient {
    return this.#parts.sessions.calls
  }

  // The znode tree. ZnodeClient documents these members; editors show its text here, too.

  get state(): ClientState {
    return this.#parts.sessions.state
  }
  get sessionId(): SessionId {
    return this.#client.sessionId
  }
  get sessionTimeout(): number {
    return this.#client.sessionTimeout
  }
  get lastZxid(): Zxid {
    return this.#client.lastZxid
  }
  onState(listener: (change: StateChange) => void, options?: { readonly signal?: AbortSignal }): void {
    this.#parts.sessions.onState(listener, options)
  }
  create(path: string, data?: Data, options?: CreateOptions): Promise<{ readonly path: string; readonly stat: Stat }> {
    return this.#client.create(path, data, options)
  }
  delete(path: string, options?: VersionOptions): Promise<void> {
    return this.#client.delete(path, options)
  }
  exists(path: string, options?: ReadOptions): Promise<Stat | null> {
    return this.#client.exists(path, options)
  }
  getData(path: string, options?: ReadOptions): Promise<{ readonly data: Uint8Array | null; readonly stat: Stat }> {
    return this.#client.getData(path, options)
  }
  setData(path: string, data: Data, options?: VersionOptions): Promise<Stat> {
    return this.#client.setData(path, data, options)
  }
  getChildren(
    path: string,
    options?: ReadOptions,
  ): Promise<{ readonly children: readonly string[]; readonly stat: Stat }> {
    return this.#client.getChildren(path, options)
  }
  getAcl(path: string, options?: CallOptions): Promise<{ readonly acl: readonly Acl[]; readonly stat: Stat }> {
    return this.#client.getAcl(path, options)
  }
  setAcl(path: string, acl: readonly Acl[], options?: VersionOptions): Promise<Stat> {
    return this.#client.setAcl(path, acl, options)
  }
  multi(ops: readonly Op[], options?: CallOptions): Promise<readonly OpResult[]> {
    return this.#client.multi(ops, options)
  }
  multiRead(ops: readonly ReadOp[], options?: CallOptions): Promise<readonly ReadOpResult[]> {
    return this.#client.multiRead(ops, options)
  }
  sync(path?: string, options?: CallOptions): Promise<void> {
    return this.#client.sync(path, options)
  }
  addAuth(scheme: string, auth: Uint8Array | string): Promise<void> {
    return this.#client.addAuth(scheme, auth)
  }
  addKey(pair: KeyPair, options?: CallOptions): Promise<void> {
    return this.#client.addKey(pair, options)
  }
  whoAmI(options?: CallOptions): Promise<readonly { readonly scheme: string; readonly user: string }[]> {
    return this.#client.whoAmI(options)
  }
  getEphemerals(prefix?: string, options?: CallOptions): Promise<readonly string[]> {
    return this.#client.getEphemerals(prefix, options)
  }
  getAllChildrenNumber(path: string, options?: CallOptions): Promise<number> {
    return this.#client.getAllChildrenNumber(path, options)
  }
  watch(
    path: string,
    options?: { readonly recursive?: boolean; readonly signal?: AbortSignal },
  ): Promise<AsyncIterableIterator<WatchNotice>> {
    return this.#parts.sessions.watch(path, options)
  }

  // Recipes.

  /** Allows at most `permits` holders at a time: 1 to 100 000, the same number on all pages. */
  semaphore(name: string, permits: number): Semaphore {
    return new Semaphore(this.#parts.context, name, permits)
  }

  /** A group of pages: each joins with an id, and all see which members are there. */
  membership(name: string): Group {
    return new Group(this.#parts.context, name)
  }

  /** Makes pages wait from the time when one closes the barrier until one opens it. */
  barrier(name: string): Barrier {
    return new Barrier(this.#parts.context, name)
  }

  /** Lets pages begin together when `members` of them have entered, and end together. */
  doubleBarrier(name: string, members: number): DoubleBarrier {
    return new DoubleBarrier(this.#parts.context, name, members)
  }

  /** Lets pages wait until others have counted it down `count` times. */
  latch(name: string, count: number): CountdownLatch {
    return new CountdownLatch(this.#parts.context, name, count)
  }

  /** A whole number that pages change together. Each addition counts exactly once. */
  counter(name: string): Counter {
    return new Counter(this.#parts.context, name)
  }

  /** Unique numbers, fetched in blocks of `block` (1 to 1 000 000, default 100). */
  ids(name: string, options: { readonly block?: number } = {}): IdGenerator {
    return new IdGenerator(this.#parts.context, name, checkOptions(options, IDS).block ?? 100)
  }

  /** One value that pages share, stored as JSON. */
  cell<T>(name: string): Cell<T> {
    return new Cell<T>(this.#parts.context, name)
  }

  /** A local copy of the subtree at `path`, kept up to date until it is closed. */
  cache(path: string): Cache {
    return new Cache(this.#parts.context, path)
  }

  /**
   * Keeps an ephemeral node at `path`. Resolves when it exists. If there is another node, this
   * waits until that is deleted, and warns in the console if it is persistent.
   */
  presence(path: string, data: Data = null, options: { readonly signal?: AbortSignal } = {}): Promise<Presence> {
    return keepPresent(this.#parts.context, path, data, options)
  }

  /** Divides `items` among the pages that take part. All pages must give the same items. */
  partition(name: string, items: readonly string[]): Partition {
    return new Partition(this.#parts.context, name, items)
  }

  /** A queue of bytes. For tasks with retries and results, use `queue`. */
  plainQueue(name: string): PlainQueue {
    return new PlainQueue(this.#parts.context, name)
  }

  /**
   * Opens a channel. It works like a BroadcastChannel, but reaches all pages of the ensemble, on
   * all devices. Nothing is stored. `Message`: what `postMessage` takes; `Shared`: what `share`
   * does. Throws `Unsupported` where ZooKeeper servers serve the page (option `server`), and
   * BadArguments.
   */
  channel<Message = unknown, Shared = unknown>(name: string): Channel<Message, Shared> {
    return this.#channels.channel(name)
  }

  /**
   * An election of one leader among pages. `id`: how this page is named in it; by default its
   * replica's id, or a random one where it has no replica.
   */
  election(name: string, options: { readonly id?: string } = {}): Election {
    const { backend, context } = this.#parts
    return new Election(context, name, checkOptions(options, ELECTION).id ?? backend.id)
  }

  /**
   * The task queue of this name: any page adds tasks, any page's `worker` runs them, and each task
   * completes once. `M` maps each task's name to its input and output. Throws BadArguments. The
   * first call loads the code of queues. If that does not arrive, because the site was deployed
   * again meanwhile, the queue's methods reject with UpdateNeeded.
   */
  queue<M extends TaskMap<M>>(name: string, options?: TaskQueueOptions<M>): TaskQueue<M> {
    return lazyQueue<M>(name, options, async (...nameAndOptions) => {
      const { openQueue, dispatch } = await loadChunk('queues', import('../tasks/queue/queue-chunk.ts'))
      const { options: opened, context } = this.#parts
      // In an ensemble of pages the leader's worker dispatches tasks. ZooKeeper servers do not:
      // there the pages that use queues elect one page to do it.
      if (opened.server !== undefined && this.#closing === null) this.#stopDispatching ??= dispatch(context)
      return openQueue(context, ...nameAndOptions)
    })
  }

  // This page and its ensemble.

  /** The state of this page's replica and of its connections, as plain data. */
  async inspect(): Promise<Inspection> {
    const state = await this.#parts.backend.inspect(this.#client)
    return (await backgroundChunk()).withDevices(state, this.#client)
  }

  /**
   * Asks the leader to hand over the lead to another voter that has all entries of the log.
   * Resolves when another member leads. Rejects with `Timeout` if none does after 8 s, or if no
   * member leads at the time of the call, and with `Unsupported` where this page has no replica.
   */
  stepDown(): Promise<void> {
    return this.#parts.backend.stepDown()
  }

  /**
   * Makes these members the voters: an odd number, 15 at most. The leader continues to choose
   * voters: it soon takes votes away again if there are more than its option `voters` says, or if
   * one browser has a majority while others are here. Rejects with `NewConfigNoQuorum` (also if one
   * of them is not linked to the leader within 10 s), `ReconfigInProgress`, `BadArguments`,
   * `ConnectionLoss` where this page's replica does not lead, or `Unsupported` where it has none.
   */
  async reconfig(voters: readonly ReplicaId[]): Promise<void> {
    await this.#parts.backend.reconfig(voters)
  }

  /**
   * The last resort, where the voters that are missing will not come back. Ends this keeper, and
   * opens another one in a **new ensemble** of the same name. That begins with the newest log that
   * this browser holds, and the page's new replica is its only voter. The two ensembles never
   * merge: a member of the old one that comes back stays in it, and both sides get the notice
   * `EnsembleMismatch`. All sessions are over.
   *
   * It first looks for a quorum for 8 s. If it rejects with `BadArguments` (`force` is missing),
   * `StillRunning` (there is a quorum, or other pages of this browser are in the ensemble: close
   * them first) or `Unsupported` (this page has no replica), nothing has changed. If it rejects
   * with `NoNode` (the browser's logs are empty), `UpdateNeeded` (this browser has a log of a later
   * build) or `StorageFailed`, this keeper has ended, and the old ensemble is as it was.
   */
  async recover(options: { readonly force: true }): Promise<Keeper> {
    const { demandForce } = await backgroundChunk()
    demandForce(options)
    const fork = await this.#parts.backend.ensembleToFork()
    // `close` or another `recover` came first. Two new ensembles would stay apart permanently.
    if (this.#closing !== null) throw new KeeperError('Closed')
    await this.close()
    const { join: _, signal: __, ...again } = this.#parts.options
    return Keeper.#open({ ...again, fork })
  }

  /**
   * A text with which another page becomes a member, by `Keeper.join`. It holds the secret: give it
   * only to those that may be members. `role: 'client'`: the page becomes a client, and the text
   * holds a key with which it cannot become a member. A client can still read and change all data
   * that has no ACL. With `server` the text leads to a gateway. `role: 'worker'`: the page becomes a
   * guest, by `workFor`, and can only run the named tasks. `page`: returns a link to that address,
   * with the text after its `#`. Rejects with `Unsupported` without a replica here, or for a guest
   * without signaling servers.
   *
   * @example
   * const link = await keeper.invitation({ role: 'worker', queue: 'frames', tasks: ['render'] })
   */
  async invitation(options: InvitationOptions = {}): Promise<string> {
    const { invite } = await backgroundChunk()
    if (this.#closing !== null) throw new KeeperError('Closed')
    return invite(this.#parts, options)
  }

  /**
   * Ends a guest's link, also for guests that are connected. Idempotent. Rejects with `BadArguments`
   * for the link of a member or a client, which only `changeSecret` ends.
   */
  async revoke(link: string | URL): Promise<void> {
    return (await backgroundChunk()).revoke(this.#parts, link)
  }

  /**
   * Moves the ensemble under a new secret, which removes every device that is not given it, and
   * ends all links. This keeper ends, and the result is a keeper with all data, files, versions and
   * fencing tokens. Other pages get the notice `SecretChanged`. Store the new secret first: after a
   * crash, `open` with it finishes the change. If a signaling server has the vote, no acknowledged
   * write is lost, and the old ensemble stops.
   *
   * Nothing has changed if it rejects with `BadArguments`, `ConnectionLoss` (a signaling server is
   * away) or `Unsupported` (this is no member with a secret and servers, or a server cannot retire
   * topics). `WrongSecret`: another device has changed the secret first.
   *
   * @example
   * localStorage.secret = crypto.randomUUID()
   * keeper = await keeper.changeSecret({ secret: localStorage.secret })
   */
  async changeSecret(options: ChangeSecretOptions): Promise<Keeper> {
    return (await backgroundChunk()).changeSecret(this, this.#parts.options, options, Keeper.#open)
  }

  /**
   * Ends the session, with which its ephemeral nodes are deleted; hands over the lead if this
   * page's replica has it; and ends the worker. Idempotent.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(reason?: string): Promise<void> {
    const { sessions, backend } = this.#parts
    const stopped = this.#stopDispatching?.().catch(() => undefined)
    try {
      await sessions.close(reason)
      await stopped
    } finally {
      await backend.close()
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
