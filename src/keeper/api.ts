import type { ReplicaId } from '../base/ids.ts'
import type { ClientState, Stat } from '../client/api.ts'
import type { IceServers } from '../mesh/ice-source.ts'
import type { Signaling } from '../signaling/signaling.ts'

export type { IceServers } from '../mesh/ice-source.ts'

/**
 * The state of this page's replica as plain data, for developers and their tools. Zxids are
 * `epoch:counter` in hexadecimal.
 */
export interface Inspection {
  readonly ensemble: string
  readonly ensembleId: string
  /**
   * What serves this page, where it is only a client: an address, or `replica` and its id; left out
   * while no member serves it. Such a page has no replica of its own, and what a client cannot know
   * is 0, empty or null.
   */
  readonly server?: string
  readonly replica: ReplicaId
  /**
   * If this replica made the ensemble out of another one, by `recover`: that other ensemble, and
   * its last zxid here. Else null.
   */
  readonly forkedFrom: { readonly ensemble: string; readonly zxid: string } | null
  /** Higher than at every earlier start of this replica. */
  readonly incarnation: number
  /** The random id of this browser profile. Replicas with the same one may fail together. */
  readonly browser: string
  readonly role: 'starting' | 'looking' | 'following' | 'leading' | 'observing' | 'stopped'
  readonly leader: ReplicaId | null
  /**
   * The replica that this one follows: the leader or, if this is an observer, perhaps a follower.
   */
  readonly parent: ReplicaId | null
  /** The last epoch that the replica has promised, and the last whose history it has. */
  readonly epoch: { readonly accepted: number; readonly current: number }
  /**
   * The log's last entry; the last one that is on this disk; the last one that the replica knows to
   * be committed; and the last one that the tree shows.
   */
  readonly zxid: {
    readonly last: string
    readonly durable: string
    readonly committed: string
    readonly applied: string
  }
  /** The voters by the newest configuration in the log. */
  readonly voters: readonly ReplicaId[]
  /** True while the voters are being changed: then a quorum of the former ones is needed, too. */
  readonly joint: boolean
  /**
   * True after the replica's log has lost entries: it serves clients, and has no vote until a
   * leader accepts it again.
   */
  readonly demoted: boolean
  /** The log's format. It is raised when all voters and all connected members know a later one. */
  readonly format: number
  /**
   * The names of devices, for those of the replicas above and below whose pages have given one (see
   * the option `device`). Left out where there are none.
   */
  readonly devices?: Readonly<Record<ReplicaId, string>>
  /** The links to other members. */
  readonly links: readonly {
    readonly peer: ReplicaId
    readonly state: 'connecting' | 'open'
    /** True if the worker has the link's channels; otherwise the page relays its messages. */
    readonly transferred: boolean
    /** Bytes that wait to be sent. */
    readonly bufferedBytes: number
    /** Messages since the link opened. */
    readonly sent: number
    readonly received: number
  }[]
  /** All sessions of the ensemble. */
  readonly sessions: readonly {
    readonly id: string
    /** Milliseconds. */
    readonly timeout: number
    /** The number of its ephemeral nodes. */
    readonly ephemerals: number
    /** Is its client connected to this replica? */
    readonly here: boolean
  }[]
  readonly tree: {
    readonly znodes: number
    readonly dataBytes: number
    readonly watches: number
    readonly digest: string
  }
  /**
   * The number of entries in the log, and the bytes that this site stores in this browser; null if
   * the browser does not tell.
   */
  readonly storage: { readonly entries: number; readonly bytes: number | null; readonly state: 'open' | 'failed' }
  /** The files of tasks that this browser holds, for all of its pages. */
  readonly files: { readonly count: number; readonly bytes: number }
  /** How often rare things happened, such as refused links, by name. */
  readonly marks: Readonly<Record<string, number>>
}

/** The events of a keeper, by name, and what each has in `detail`. */
export interface KeeperEvents {
  /** The session's state has changed. See StateChange. */
  state: { readonly state: ClientState; readonly reason: string; readonly deadline: number | null }
  /** The ensemble has changed. `inspect()` gives more. */
  ensemble: {
    readonly role: Inspection['role']
    readonly leader: ReplicaId | null
    readonly voters: readonly ReplicaId[]
    readonly epoch: number
  }
  /**
   * Something waits, was refused or was repaired. `message` says more.
   * - `NoQuorum`: the page waits for voters that are away.
   * - `Starting`: the page waits for its own worker, for another tab that is being opened, or until
   *   its data is read or has come.
   * - `FounderNeeded`: no member answers, and this page may not found an ensemble.
   * - `WrongSecret`, `EnsembleMismatch`: there are members with another secret, or of another
   *   ensemble of this name. They stay apart from this page.
   * - `NoPath`, `LinkFailed`: there is no connection to a member or a server, or the function
   *   `iceServers` has failed.
   * - `NotKept`: a signaling server that keeps data takes no more of this ensemble's, because its
   *   disk or a limit is full. A device that is opened alone may lack what was written last.
   * - `BadPeer`: another process has sent what no member sends, and was cut off or ignored.
   * - `Incompatible`: a page or gateway of an older release was refused. Reload or update it.
   * - `StorageFailed`, `WorkerFailed`, `UpdateNeeded`: this page's replica has ended. After
   *   `UpdateNeeded` reload the page: the ensemble's log needs a later build.
   * - `WentBackwards`, `Diverged`: this replica's data was older than it had been, or differed from
   *   that of the others. It takes theirs.
   * - `SetAside`: the ensemble has gone on without some of what this page holds, because it was
   *   restored from a backup. This page takes the ensemble's data. What it had is kept as a copy,
   *   and `onCopy` gives it.
   * - `Over`: what earlier notices of the code `ends` have said is over; if this has a `peer`, only
   *   those about that replica.
   * - `Removed`: this browser has forgotten the ensemble (see `Keeper.forget`), and the keeper
   *   ends.
   * - `SecretChanged`: a member has called `changeSecret`, and the keeper ends. This page needs the
   *   new secret or a new link.
   */
  notice: {
    readonly code:
      | 'NoQuorum'
      | 'Starting'
      | 'Incompatible'
      | 'EnsembleMismatch'
      | 'WrongSecret'
      | 'FounderNeeded'
      | 'BadPeer'
      | 'WentBackwards'
      | 'Diverged'
      | 'SetAside'
      | 'StorageFailed'
      | 'WorkerFailed'
      | 'UpdateNeeded'
      | 'Removed'
      | 'SecretChanged'
      | 'LinkFailed'
      | 'NoPath'
      | 'NotKept'
      | 'Over'
    /** For people. Devices are called by their names, where they have one. */
    readonly message: string
    /** The replica that the notice is about, or for which this page waits. */
    readonly peer?: ReplicaId
    /** The name of that replica's device, where its page has given one. */
    readonly device?: string
    /** Only for `Over`. */
    readonly ends?: KeeperEvents['notice']['code']
  }
  /**
   * The tree is on its way to this page's replica: first what this browser holds of it, then a
   * snapshot from another member if the replica joins or was away for long. Every 100 ms at most,
   * and at the end of each.
   */
  progress: {
    readonly what: 'snapshot'
    readonly from: 'disk' | 'member'
    /** How many bytes have come so far. The total is unknown. */
    readonly bytes: number
    /** All bytes are here: the replica serves soon. */
    readonly complete: boolean
  }
}

/**
 * Reads data that only this browser may hold. Only nodes that all may read can be read.
 *
 * - While there is no session yet, this is what the browser holds of the ensemble. Other reads wait
 *   for the session, and reject with `SessionExpired` if none comes within `sessionTimeout`.
 * - With `setAside`, it is a copy of what the browser held before the ensemble went on without it.
 *   It can be read until the keeper is closed. Other reads reject with `NoAuth`, and all with
 *   `Closed` once the copy was removed.
 */
export interface OwnCopy {
  /** Only for a copy that was set aside. */
  readonly setAside?: {
    /** When, in milliseconds since 1970. */
    readonly at: number
    /**
     * Deletes the copy for good. Until then, each page of this browser gets it when it opens a
     * keeper.
     */
    remove(): Promise<void>
  }
  /** The node's stat, or null where there is none. */
  exists(path: string): Promise<Stat | null>
  /** The node's data, null where it has none. Rejects with NoNode. */
  getData(path: string): Promise<{ readonly data: Uint8Array | null; readonly stat: Stat }>
  /** The names of the node's children, without its path. Rejects with NoNode. */
  getChildren(path: string): Promise<{ readonly children: readonly string[]; readonly stat: Stat }>
}

export interface KeeperOpenOptions {
  /**
   * The ensemble's name: 1 to 128 characters. Pages of one origin that give the same name share one
   * tree.
   */
  readonly ensemble: string
  /**
   * `ws:` or `wss:` address of a `tabkeeper proxy`. This page is then a client of the ZooKeeper
   * servers that the proxy connects to. It starts no replica and ignores options about replicas and
   * their links; `ensemble` is only a name.
   */
  readonly server?: string
  /**
   * `client`: this page runs no replica. A member serves it over a data channel; when that member
   * is gone, another one does. Options about founding, voting and the worker are ignored. Default
   * `member`.
   */
  readonly role?: 'member' | 'client'
  /**
   * What its user calls this device, such as `Ann's laptop`: 1 to 64 characters. Notices and
   * `inspect()` of all members use it in place of a replica's number. Default: it has no name. Has
   * no effect on a page without a replica.
   */
  readonly device?: string
  /**
   * How long the session lives without a sign of this page, in milliseconds: 2 000 to 86 400 000,
   * default 10 000.
   */
  readonly sessionTimeout?: number
  /**
   * How many members vote: 1, 3 (default) or 5. Fewer do while there are too few members, or just
   * two browsers. The leader's option counts.
   */
  readonly voters?: 1 | 3 | 5
  /**
   * After how many milliseconds a hidden page hands over the lead, if its replica has it: browsers
   * throttle, freeze and discard hidden pages. It goes to a voter that has all entries of the log,
   * and whose page is visible or that runs on a server. 0 to 86 400 000, default 10 000.
   */
  readonly handoverAfterHidden?: number
  /**
   * `true` keeps the vote on a home device, which can then always write, also offline. The vote
   * goes neither to a signaling server nor, when its page is closed, to another browser; only a
   * gateway may get it. Other browsers wait while the home device is away. Default `false`: a
   * signaling server that stores logs gets the vote once a second device is expected, and without
   * one a closing page hands it to a page that stays. Give the same value on all pages.
   */
  readonly keepVote?: boolean
  /**
   * Whether this page may found an ensemble.
   * - `auto` (default): it may if this browser knows none of this name and no member answers. With
   *   `signaling`, a signaling server decides which page may.
   * - `always`: it founds a new, empty one, even if this browser knows one of this name.
   * - `never`: it only joins one. If there is none, `open` rejects with `NoNode`; with `signaling`,
   *   `open` waits for a member instead.
   */
  readonly create?: 'auto' | 'always' | 'never'
  /**
   * Whether to ask the browser to keep this site's data when the disk is full
   * (`navigator.storage.persist()`). Default: only if the browser does not prompt the user for it;
   * Firefox does. `true`: in Firefox, too, so open the keeper when the user can see the reason.
   * `false`: never.
   */
  readonly persist?: boolean
  /** Ends the wait for a session: `open` rejects with `Aborted`. */
  readonly signal?: AbortSignal
  /**
   * Called for every notice, also while `open` waits and there is no keeper to listen to. Without
   * it, notices go to the console as warnings until `open` resolves.
   */
  readonly onNotice?: (notice: KeeperEvents['notice']) => void
  /**
   * Called for every `progress` event, also while `open` waits: a new member receives the tree
   * before that resolves.
   */
  readonly onProgress?: (progress: KeeperEvents['progress']) => void
  /**
   * Called if `open` still waits for a session 3 s after this page's replica has started, for
   * example because the voters are away, and this browser holds data of the ensemble. As long as
   * `open` waits, `copy` reads that data, which may be old.
   *
   * Also called, once for each, for copies of data without which the ensemble has gone on: after
   * the notice `SetAside`, and whenever a keeper is opened while this browser still has one. Such a
   * copy has `setAside`, and nothing merges it: take from it what the user wants to keep, and
   * remove it.
   */
  readonly onCopy?: (copy: OwnCopy) => void
  /**
   * How to find members in other browsers: `ws:` or `wss:` addresses of signaling servers
   * (`tabkeeper signal`, or any that speaks the y-webrtc protocol), all of which are used, or a
   * Signaling of the application's own. Default: only pages of this browser are found.
   *
   * For tokens that expire, give a function that returns the addresses. It is called before each
   * connection, and again with backoff if it fails or takes more than 10 s. Invitations contain
   * fixed addresses with their tokens, but none from a function.
   */
  readonly signaling?: readonly string[] | (() => readonly string[] | Promise<readonly string[]>) | Signaling
  /**
   * Only pages with this secret can be members: a password, or 16 to 64 random bytes (the keeper
   * copies them). Needed with `signaling`. Null: every page that reaches the signaling may be a
   * member. Within one browser no secret is needed, because only pages of the same origin are
   * found.
   */
  readonly secret?: string | Uint8Array | null
  /**
   * STUN and TURN servers, for members in other networks; default none. Give a function for
   * credentials that expire. It is called before a connection when its last answer is a minute old,
   * or 5 s after it failed. The connection waits for the answer, 5 s at most.
   */
  readonly iceServers?: IceServers
  /**
   * As in RTCConfiguration; default `all`. `relay`: connections to other browsers go only through
   * the TURN servers among `iceServers`, which hides this page's addresses from their members.
   */
  readonly iceTransportPolicy?: 'all' | 'relay'
  /**
   * Makes the replica's worker. For bundlers and policies with which the library's own
   * `new Worker(new URL(…))` fails.
   */
  readonly worker?: () => Worker
}
