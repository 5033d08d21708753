import type { KeeperError } from '../base/errors.ts'
import type { FramePipe } from '../base/frame-pipe.ts'
import type { LinkId, ReplicaId, SessionId } from '../base/ids.ts'
import type { PreparedListener } from '../base/prepared-change.ts'
import type { Zxid } from '../base/zxid.ts'
import type { AppliedNode, ConnectionInfo, ServerStatus } from '../sessions/orders.ts'
import type { PeerLink } from '../transport/peer-link.ts'
import type { HowGone, Role } from '../zab/facts.ts'
import type { SnapshotProgress } from './snapshot-progress.ts'

/**
 * The clock, random bytes and scheduling of a replica. Its composition root provides them; the
 * simulator has virtual ones.
 */
export interface Platform {
  /** Monotonic milliseconds. */
  now(): number
  /**
   * Wall clock, in milliseconds since 1970. Used for the times in a Stat, for TTL nodes, and to
   * notice that the machine slept.
   */
  wall(): number
  /** `length` random bytes. */
  entropy(length: number): Uint8Array
  /**
   * Calls `tick` every `ms` milliseconds until the returned function is called. A replica has no
   * other timer.
   */
  every(ms: number, tick: () => void): () => void
  /**
   * Runs `turn` in a task of its own, after everything that has already arrived. What arrives until
   * then is one batch.
   */
  soon(turn: () => void): void
}

/** A client's connection as the replica sees it. */
export type { FramePipe as ClientPipe } from '../base/frame-pipe.ts'

export interface ReplicaState {
  readonly role: Role | 'stopped'
  readonly leader: ReplicaId | null
  /**
   * The replica that this one follows: the leader or, for an observer, perhaps a follower of the
   * leader.
   */
  readonly parent: ReplicaId | null
  /** The leader, if it wants this observer to follow it directly and there is no link to it yet. */
  readonly wantedBy: ReplicaId | null
  /** Does this replica follow another one, and would it take one more observer? */
  readonly relays?: boolean
  /** Can this replica handle requests of clients now? */
  readonly serving: boolean
  readonly epoch: { readonly accepted: number; readonly current: number }
  readonly zxid: { readonly last: Zxid; readonly durable: Zxid; readonly committed: Zxid; readonly applied: Zxid }
  readonly voters: readonly ReplicaId[]
  /** The voters are being changed, so a quorum of the former ones is needed, too. */
  readonly joint: boolean
  /**
   * The log on the disk was older than the one that this replica had, so it may have forgotten what
   * it promised. It follows, but neither votes nor counts until a leader readmits it.
   */
  readonly demoted: boolean
  /**
   * The format of the log. It is raised once every voter and every learner of the leader knows a
   * later one, and the ensemble has its voters.
   */
  readonly format: number
  readonly links: readonly {
    readonly peer: ReplicaId
    readonly link: LinkId
    readonly bufferedBytes: number
    readonly sent: number
    readonly received: number
  }[]
  readonly server: ServerStatus
  /** How often each rare branch and refusal has happened, by its name. */
  readonly marks: Readonly<Record<string, number>>
  readonly storage: { readonly entries: number; readonly bytes: number | null; readonly state: 'open' | 'failed' }
}

/** The part of the state that a replica reports when it changes. */
export interface StateChange
  extends Pick<ReplicaState, 'role' | 'leader' | 'parent' | 'wantedBy' | 'relays' | 'serving' | 'epoch' | 'joint'> {
  /** The replica in another browser that gets the only vote when this page is closed, or null. */
  readonly heirElsewhere: ReplicaId | null
  /** The replicas that vote as long as this leader leads. */
  readonly voters: readonly ReplicaId[]
  /**
   * All replicas that may be needed to elect a leader: while the voters are being changed, those
   * before and after the change. So they need links to each other, and other tabs may have to adopt
   * their votes.
   */
  readonly electorate: readonly ReplicaId[]
}

/** What a replica reports, mostly during a turn, to the worker or gateway that runs it. */
export interface ReplicaListener {
  changed(state: StateChange): void
  /**
   * This replica now leads an established epoch, so the host starts the task dispatcher; or it does
   * so no longer, and the host stops it. If the replica ends while it leads, only `ended` may come.
   */
  leading(): void
  notLeading(): void
  /** Trouble that the page reports as an event of the keeper. */
  notice(
    code:
      | 'NoQuorum'
      | 'WentBackwards'
      | 'Diverged'
      | 'SetAside'
      | 'BadPeer'
      | 'StorageFailed'
      | 'UpdateNeeded'
      | 'Incompatible',
    message: string,
    peer?: ReplicaId,
  ): void
  /**
   * A snapshot is arriving at this replica. Called every 100 ms at most, and when all of it is
   * here.
   */
  progress?(snapshot: SnapshotProgress): void
  /** Committed entries are about to be applied. Called in a turn. */
  delivered?(): void
  /**
   * Called once, when the replica has ended: null after `close()`, otherwise the reason. Nothing is
   * sent afterwards, and nothing is written, unless the disk has failed or hangs.
   */
  ended(why: KeeperError | null): void
}

/** A replica that runs: one peer of Zab, with its log, its links and its clients. */
export interface RunningReplica {
  start(): void
  /**
   * A link whose handshake is done. The replica owns it from now on. It replaces an older link to
   * the same peer.
   */
  linkOpened(link: PeerLink): void
  /** The process of this peer is gone for certain. */
  peerGone(peer: ReplicaId, how: HowGone): void
  /**
   * Takes over a client's connection. False: the replica can handle no requests now, and has closed
   * the connection, so that the client tries again.
   */
  clientConnected(pipe: FramePipe, info: ConnectionInfo): boolean
  /**
   * Answers a plain read without a session from what this replica has applied, even if it is not
   * serving: see ReplicaServer.
   */
  answerOffline(packet: Uint8Array): Uint8Array | null
  /**
   * Asks the leader to close a session whose page is gone for certain, or has another session now.
   */
  endSession(session: SessionId): void
  /**
   * While this replica leads, `listener` gets the changes that are prepared below this path. It
   * replaces an earlier listener, which gets null. If this replica does not lead, `listener` gets
   * null immediately.
   */
  followPrepared(below: string, listener: PreparedListener): void
  /** An applied node, to read only; null if there is none. */
  nodeAt(path: string): AppliedNode | null
  /** If this replica leads, it hands over to another one. If none can take over, it continues. */
  stepDown(reason: string): void
  /** The replica's page was hidden, or is shown again. */
  pageHidden(hidden: boolean): void
  reconfig(voters: readonly ReplicaId[]): Promise<void>
  inspect(): Promise<ReplicaState>
  /**
   * Ends the replica. If it leads, it hands over first; if it votes, its leader takes its vote
   * away. Both have a limited time.
   */
  close(): Promise<void>
}
