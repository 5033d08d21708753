import type { KeeperError } from '../base/errors.ts'
import type { EnsembleId, ReplicaId, SessionId } from '../base/ids.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import type { Connector } from '../client/frame-pipe.ts'
import type { AskOffline } from '../client/offline-reads.ts'
import type { FileKeeper } from '../files/api.ts'
import type { Port } from '../transport/port-byte-channel.ts'
import type { SetAsideCopies } from './admin/set-aside.ts'
import type { Inspection } from './api.ts'
import type { Invitation } from './joining/invitation-text.ts'

/** A link to the replica that serves this page, for what pages say. */
export interface RelayPort {
  readonly port: Port
  /** Aborts when the replica is gone, of which ports do not tell everywhere. */
  readonly signal: AbortSignal
}

/**
 * What serves a page's client: a replica of its own (`Tab`), that of another page (`ThinClient`),
 * or ZooKeeper servers (`ProxyClient`).
 */
export interface Backend {
  /** How this page is named in elections by default. */
  readonly id: string
  /** Does what serves the client keep its session alive, without pings? */
  readonly keptByHost: boolean
  readonly connect: Connector
  /** Answers reads from this page's own tree while there is no connection. */
  readonly askOffline?: AskOffline
  /** Left out where this page has no replica. */
  readonly copies?: SetAsideCopies
  /** Did this browser hold data of the ensemble when the page opened it? */
  readonly holdsData?: boolean
  /**
   * Called when the page's replica has begun anew, perhaps with newer data, which a signaling
   * server has kept.
   */
  onrenewed?: (() => void) | null
  /** Times the pings of the session, and all that recipes wait for. */
  readonly clock: Clock
  /** The notice for a page that waits long for a session. */
  readonly lateNotice: { readonly code: 'NoQuorum' | 'Starting' | 'LinkFailed'; readonly message: string }
  /** Why it has ended, or null. */
  readonly failure: KeeperError | null
  /** Left out where this page cannot keep files. */
  readonly files?: FileKeeper
  /**
   * Links the page to those with which it talks. `session`: its own. `ticked`: called several times
   * a second, also while the page is hidden and its timers are slow. Left out where ZooKeeper
   * servers serve the page.
   */
  readonly connectRelay?: (session: SessionId, ticked: () => void) => Promise<RelayPort>
  /** Replaces GONE_AFTER of channels where no message can be in flight. In milliseconds. */
  readonly goneAfter?: number
  /** To be called once, before the client connects. */
  join(): Promise<void>
  /**
   * There is a session (16 hexadecimal digits): holds its lock, where there are others to see it.
   * `timeout`: the session's, in milliseconds.
   */
  holdSession(id: string, timeout: number): Promise<void>
  /**
   * Calls `end`, which ends the session, when the page is closed. Left out where the page's replica
   * does it.
   */
  whenPageCloses?(end: () => void): void
  inspect(client: ZnodeClient): Promise<Inspection>
  reconfig(voters: readonly ReplicaId[]): Promise<unknown>
  /** See `Keeper.stepDown`. */
  stepDown(): Promise<void>
  /**
   * For `Keeper.recover`: the id of this page's ensemble, if a new one may begin with its data.
   * Looks for a quorum for 8 s. Rejects with `StillRunning` if there is one, or if other pages of
   * this browser are in the ensemble, and with `Unsupported` where there is no replica.
   */
  ensembleToFork(): Promise<EnsembleId>
  /**
   * What another page needs to become a member or a client. Rejects with `Unsupported` where this
   * page has no replica.
   */
  invitation(role: 'member' | 'client'): Promise<Invitation>
  /** Idempotent. */
  close(): Promise<void>
}
