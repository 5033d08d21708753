import type { KeeperError } from '../base/errors.ts'
import type { EnsembleId, ReplicaId, SessionId } from '../base/ids.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import type { Connector } from '../client/frame-pipe.ts'
import type { SessionHost } from '../client/hold-deadline.ts'
import type { AskOffline } from '../client/offline-reads.ts'
import type { ClientOptions } from '../client/options.ts'
import type { FileKeeper } from '../files/api.ts'
import type { LateNotice, RelayPort, SetAsideCopies } from '../tab/parts.ts'
import type { Inspection, KeeperEvents } from './api.ts'
import type { TreeTerms } from './clients/tree-name.ts'
import type { Invitation } from './joining/invitation-text.ts'

export type { RelayPort }

/** Receives the events that a keeper emits to the application. */
export interface TabListener {
  ensemble(change: KeeperEvents['ensemble']): void
  notice(notice: KeeperEvents['notice']): void
  progress(progress: KeeperEvents['progress']): void
}

/**
 * Connects a keeper to whatever serves its session. That is its own replica (`tabBackend`, and
 * `MemberBackend` in Node), another page's replica (`ThinClient`), ZooKeeper servers
 * (`ProxyClient`, and `ZooKeeperBackend` in Node), or a test's ensemble in memory (`MemoryPage`).
 */
export interface Backend {
  /** This page's default id in elections. */
  readonly id: string
  /**
   * True if the serving replica keeps the session alive, so that the client need not send pings.
   */
  readonly keptByHost: boolean
  /** Keeps and confirms the session. Absent unless the keeper has its own replica. */
  readonly sessionHost?: SessionHost
  readonly connect: Connector
  /** Further options for the client of each session. */
  readonly clientOptions?: Partial<ClientOptions>
  /** Answers reads from this page's own tree while there is no connection. */
  readonly askOffline?: AskOffline
  /**
   * Saved copies of this browser's tree, from when the ensemble continued without some of its data,
   * as after a restore from a backup. Absent if this page has no replica.
   */
  readonly copies?: SetAsideCopies
  /** The id of the ensemble. Absent unless the replica runs in a browser. */
  readonly ensembleId?: EnsembleId
  /**
   * True if this browser held data of the ensemble when the page opened it, or from a server log.
   */
  readonly holdsData?: boolean
  /** Called when the page's replica has restarted, or has caught up from a server log. */
  onrenewed?: (() => void) | null
  /** Called with the id of each session that must be recorded below `LOCKED_SESSIONS`. */
  onlocked?: ((id: string) => Promise<unknown>) | null
  /** The clock for the session's pings and for all timeouts of recipes. */
  readonly clock: Clock
  /** The notice to emit if the page waits long for a session. */
  readonly lateNotice: LateNotice
  /** True while the wait is probably an ordinary change of leader, which delays `lateNotice`. */
  readonly expectsLeader?: boolean
  /** The error that ended this backend, or null while it runs. */
  readonly failure: KeeperError | null
  /** The store for the files of tasks. Absent if this page cannot store files. */
  readonly files?: FileKeeper
  /**
   * Opens the connection for channel messages and RPC. `session` is this page's session. `ticked`
   * is called on each heartbeat, even while the page is hidden and its timers are throttled.
   * Absent for a client of ZooKeeper servers.
   */
  readonly connectRelay?: (session: SessionId, ticked: () => void) => Promise<RelayPort>
  /**
   * How many milliseconds channels wait for the last messages of a page that has left, instead of
   * the default `GONE_AFTER`. Only a backend in which no message can be in flight sets it.
   */
  readonly goneAfter?: number
  /** Announces this page to the ensemble. Call it once, before the client connects. */
  join(): Promise<void>
  /**
   * Acquires the Web Lock of a new session, if other pages can use that lock to detect the
   * session's end. `id` has 16 hexadecimal digits, and `timeout` is the session timeout in
   * milliseconds.
   */
  holdSession(id: string, timeout: number): Promise<void>
  /**
   * Rejects with `BadArguments` if the tree belongs to an ensemble of another name. Absent unless
   * the keeper is a client of `server`, because only there can two names reach one tree.
   */
  claimTree?(client: ZnodeClient, terms: TreeTerms, signal: AbortSignal): Promise<void>
  /**
   * Registers `end`, which ends the session, to run when the page closes. Absent if the page's
   * replica ends the session itself.
   */
  whenPageCloses?(end: () => void): void
  inspect(client: ZnodeClient): Promise<Inspection>
  reconfig(voters: readonly ReplicaId[]): Promise<unknown>
  /** Implements `Keeper.stepDown`. */
  stepDown(): Promise<void>
  /**
   * Checks that `Keeper.recover` may start a new ensemble (a fork) from this page's data, and
   * resolves with the id of the old ensemble. It first waits 8 s to see whether the old one has a
   * quorum. Rejects with `StillRunning` if it has, or if other pages of this browser have it open.
   * Rejects with `Unsupported` if the page has no replica.
   */
  ensembleToFork(): Promise<EnsembleId>
  /**
   * Resolves with the data that another page needs to become a member or a client. Rejects with
   * `Unsupported` if this page has no replica.
   */
  invitation(role: 'member' | 'client'): Promise<Invitation>
  /** Shuts the backend down. Idempotent. */
  close(): Promise<void>
}
