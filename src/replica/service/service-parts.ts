import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { Zxid } from '../../base/zxid.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import type { Server } from '../../sessions/server.ts'
import type { Claim } from '../../storage/claim.ts'
import type { IntroducingLink } from '../../transport/peer-link.ts'
import type { ClientPipe, Platform, RunningReplica } from '../api.ts'
import type { ChannelRelay } from '../channels/relay.ts'
import type { Introducer } from '../links/introducer.ts'
import type { LinkAcceptor } from '../links/link-acceptor.ts'
import type { Replica } from '../replica.ts'
import type { ServerLogSync } from '../server-log/server-log-sync.ts'
import type { Witness } from '../server-log/witness.ts'
import type { AdoptedLog, Adoption } from './adoption.ts'
import type { DeadSessionCloser } from './dead-session-closer.ts'
import type { NewestTree } from './newest-tree.ts'
import type { HeldFiles, StartOptions, WorkerEvent } from './service-api.ts'
import type { SetAsideStore } from './set-aside-copies.ts'
import type { SiblingWatcher } from './sibling-watcher.ts'
import type { Takeover } from './takeover.ts'

/** What the store of the tasks' files needs to know of the replica. */
export interface FilesContext {
  readonly ensemble: EnsembleId
  readonly self: ReplicaId
  /**
   * The ensemble from whose data this one was created, as by `recover`, if any. Tasks may still
   * refer to its files.
   */
  readonly former: EnsembleId | undefined
  /** The random id of the browser profile. */
  readonly browser: string
  /** See `StartOptions.mayBeStopped`. */
  readonly mayBeStopped: boolean
  readonly replica: Pick<RunningReplica, 'clientConnected' | 'answerOffline' | 'reserve' | 'nodeAt' | 'when'>
  /** Sends an event to the page. */
  readonly post: (event: WorkerEvent) => void
}

/** A replica id that this worker has locked, with its log open. */
export type ClaimedReplica = Omit<Claim, 'mayReopen'>

/** The store for the content of task files, which is kept outside the replica's log. */
export interface TaskFiles {
  /** Answers a page's calls over this port. */
  serve(port: MessagePort): void
  linkOpened(link: IntroducingLink): void
  held(): Promise<HeldFiles>
  close(): void
  /** Call it after `close`. Resolves when the worker may be terminated. */
  release(): Promise<void>
}

/** What the worker's composition root (browser-parts.ts) provides to the Service. */
export interface ServiceParts {
  claim(options: StartOptions): Promise<ClaimedReplica>
  /**
   * Locks and opens the log of a dead tab's replica, so that this worker can run that replica for
   * its vote. Resolves with null if that is not possible.
   */
  adopt(
    options: StartOptions,
    ensemble: EnsembleId,
    replica: ReplicaId,
    signal: AbortSignal,
  ): Promise<AdoptedLog | null>
  /** The replicas of this ensemble that have a log in this browser. */
  storedReplicas(options: StartOptions, ensemble: EnsembleId): Promise<readonly ReplicaId[]>
  /** See `newerVoters` in storage/claim.ts. */
  newerVoters(options: StartOptions, ensemble: EnsembleId, after: Zxid): Promise<readonly ReplicaId[] | null>
  /** Creates an empty state machine: the tree and its sessions. */
  server(): ReplicaServer
  platform(): Platform
  pipe(port: MessagePort | number): ClientPipe
  readonly locks: LockManager
  /** Omitted if this replica stores no task files. */
  files?(context: FilesContext): TaskFiles
  /**
   * Cancels the lock requests of the storage and the files, now and later (see
   * storage/lock-requests.ts).
   */
  endLockRequests?(): void
  /** Called with the new replica. The returned function is called when that replica has ended. */
  attend?(replica: Replica, ensemble: EnsembleId): () => void
  /** Ends this worker. */
  exit(): void
  /**
   * Called when this replica starts leading, to start the task dispatcher. `notLeading` stops it.
   */
  leading(replica: RunningReplica): void
  notLeading(): void
}

/** The Service's components, which exist once `start` has succeeded. */
export interface Running {
  readonly ensemble: EnsembleId
  readonly options: StartOptions
  /** See `Claim.mayReopen`. */
  readonly mayReopen: (() => boolean) | undefined
  /** See `TxnLog.isOwner`. */
  readonly isOwner: (() => Promise<boolean>) | undefined
  readonly platform: Platform
  readonly replica: Replica
  readonly server: ReplicaServer & Partial<Pick<Server, 'needsCleanup'>>
  /** Copies the log to and from signaling servers. */
  readonly serverLog: ServerLogSync
  /**
   * Runs the *witness*: an additional voter without a tree, whose log is stored at a signaling
   * server.
   */
  readonly witness: Witness
  readonly linkAcceptor: LinkAcceptor
  /**
   * Forwards signaling messages over existing links, so that members can connect without a
   * signaling server.
   */
  readonly introducer: Introducer
  /**
   * Snapshots of the tree that this browser saved because the ensemble lost some of their data, as
   * after a restore from a backup.
   */
  readonly copies: SetAsideStore
  /** Answers reads without a session. Null without the option `offline`. */
  readonly newest: NewestTree | null
  /** Detects dead tabs of this browser. */
  readonly siblings: SiblingWatcher
  readonly deadSessions: DeadSessionCloser
  /** Runs the replicas of dead tabs while their votes are needed. */
  readonly adoption: Adoption
  /** Frees the logs of stopped tabs and workers. */
  readonly takeover: Takeover
  readonly files: TaskFiles | null
  /** Forwards channel messages between pages. */
  readonly relay: ChannelRelay
  readonly browser: string
  /** Releases the replica's log and lock. `discard` also deletes the log. */
  readonly release: () => Promise<void>
  readonly discard: () => Promise<void>
}
