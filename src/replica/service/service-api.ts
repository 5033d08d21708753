import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { LinkBinding } from '../../base/link.ts'
import type { StoredCopy } from '../../storage/copies.ts'
import type { Ancestry } from '../../storage/txn-log.ts'
import type { ReplicaListener, ReplicaState } from '../api.ts'
import type { LinkChannels } from '../links/link-acceptor.ts'
import type { ServerLogRecord } from '../server-log/records.ts'
import type { ServerLogReplica } from '../server-log/server-log-sync.ts'
import type { SnapshotProgress } from '../snapshot-progress.ts'
import type { ErrorData } from './reply.ts'

export interface StartOptions {
  /** The ensemble's name. */
  readonly ensemble: string
  readonly voters: 1 | 3 | 5
  readonly create: 'auto' | 'always' | 'never'
  /** Join this ensemble. Others of the same name are left alone, and none is founded. */
  readonly join?: EnsembleId
  /**
   * This browser held data of that ensemble a moment ago. If it has none now, `start` is refused
   * with `NoNode`.
   */
  readonly known?: boolean
  /** Do not join that ensemble, but begin a new one with what this browser holds of it. */
  readonly fork?: boolean
  /**
   * For a change of the secret: unless this browser has the ensemble `join`, it begins as a fork of
   * `parent`, from the furthest of this browser's logs and those of signaling servers.
   */
  readonly move?: {
    readonly parent: EnsembleId
    readonly logs: readonly (readonly ServerLogRecord[])[]
    /** Do not refuse with `StillRunning` if other tabs hold logs of the parent. */
    readonly ignoresRunning: boolean
  }
  /** The page runs on a phone, so that its replica votes only if no other one can. */
  readonly phone?: boolean
  /** See KeeperOpenOptions. */
  readonly keepVote?: boolean
  /** Milliseconds; default: that of TIMES. */
  readonly handoverAfterHidden?: number
  /**
   * The key that proves links, 32 bytes. Null: there is no secret, and members may be in other
   * browsers. Left out: there is none, and all members are in this browser.
   */
  readonly linkKey?: Uint8Array | null
  /**
   * Sessions of earlier pages of this browser, in any ensemble. Those of this ensemble whose lock
   * is free end before the replica serves any client.
   */
  readonly formerSessions?: readonly FormerSession[]
}

/** A session that a page of this browser opened. */
export interface FormerSession {
  /** The name of the session's lock. */
  readonly lock: string
  /** Did the page say goodbye? A page that crashed did not. */
  readonly left: boolean
}

/** The identity that this worker has claimed. */
export interface Started {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  readonly incarnation: number
  readonly browser: string
  /** The name of the lock that is held until the worker closes or dies. */
  readonly lock: string
  /** Was the ensemble founded by this call? */
  readonly founded: boolean
  /** The log is empty: this replica has received nothing from its ensemble yet. */
  readonly empty: boolean
  /**
   * Nothing was written in this ensemble yet, so the page may give it up for another one of its
   * name. That is known if this replica is the only voter; if its log is empty, from the log of
   * another tab of this browser. Otherwise false.
   */
  readonly unused: boolean
  /** The ensemble that this one was made from. Only the replica that made the fork knows it. */
  readonly forkedFrom: Ancestry | null
  /**
   * The locks of those `formerSessions` whose pages are gone. These sessions have ended by the time
   * the page's client has one.
   */
  readonly endedSessions: readonly string[]
}

/** The files that are kept in this browser, for all of its pages. */
export interface HeldFiles {
  readonly files: number
  readonly bytes: number
}

/**
 * What a page can ask of its worker, by Comlink (see reply.ts and WorkerHost). `hello` comes first,
 * then `start`. Until that has answered, all other calls but `close` are refused.
 */
export interface ReplicaService extends ServerLogReplica {
  /**
   * Answers immediately, to show that the worker runs. `build` is the page's; a worker of another
   * build refuses with `UpdateNeeded`.
   */
  hello(build: string): Promise<void>
  /**
   * Claims an identity and runs its replica. Sends WorkerEvents over the port `events`. To be
   * called once.
   */
  start(options: StartOptions, events: MessagePort): Promise<Started>
  /**
   * Hands the worker this side's channels of the link to `peer`, or ports: those through which the
   * page relays the channels or, within one browser, those to the other worker. `attempt`: the
   * dialer's number for this attempt to connect.
   */
  addLink(peer: ReplicaId, attempt: number, ends: LinkChannels): Promise<void>
  /** Closes the link of this attempt. */
  dropLink(peer: ReplicaId, attempt: number): Promise<void>
  /**
   * Describes the connection under this attempt, after `addLink`. Where links are proved by a
   * secret, the handshake waits for this.
   */
  bindLink(peer: ReplicaId, attempt: number, binding: LinkBinding): Promise<void>
  /**
   * Sends a signal, by which pages connect, over the links: to one replica or to all (null), and
   * one hop further.
   */
  introduce(to: ReplicaId | null, text: string): Promise<void>
  /**
   * Connects a client: that of this page, or a thin client (`peer`), which keeps its session alive
   * by its own pings. Frames are ArrayBuffers; null says that the other side has closed. `relayPort` is a thin client's port for channel messages.
   */
  connectClient(port: MessagePort, from: 'page' | 'peer', relayPort?: MessagePort): Promise<void>
  /**
   * Answers plain reads of this page from what its replica has, without a session. An answer is
   * null if the read needs a session.
   */
  answerOffline(packets: readonly Uint8Array[]): Promise<readonly (Uint8Array | null)[]>
  /** The trees that this browser has set aside, the newest first (see SetAsideStore). */
  copies(): Promise<readonly StoredCopy[]>
  /** Reads from one of them, as `answerOffline` does. */
  answerFromCopy(copy: string, packets: readonly Uint8Array[]): Promise<readonly (Uint8Array | null)[]>
  /** Deletes one of them. */
  removeCopy(copy: string): Promise<void>
  /** Connects the page to the files of this browser (see files/port.ts). */
  connectFiles(port: MessagePort): Promise<void>
  /**
   * Connects the page to this replica's channel relay (see channels/endpoint.ts). `session`: its
   * own, as 16 hexadecimal digits.
   */
  connectRelay(port: MessagePort, session: string): Promise<void>
  /**
   * Runs the voter that a server keeps, the witness, in this worker, beside the page's own replica.
   * `end`: where the server's log ends (null: there is none). Until `nextWrite` answers null, no
   * other call may write to that log. False: the witness is of no use here now. Either its log is
   * no part of this replica's, so that `nextRecord` or `takeRecords` must come first; or the
   * replica neither leads nor needs the witness to lead. `roundTrip`: the time to the server and
   * back, in milliseconds.
   */
  runWitness(end: string | null, roundTrip: number): Promise<boolean>
  /**
   * Waits for the next thing that the witness needs of its server. `stored`: the number of the last
   * one that is done; 0: none is. `room`: the server's log is `long`, and should restart with a
   * snapshot; or it is `full`, and the vote should leave it. Null: the witness has ended.
   */
  nextWrite(stored: number, room?: 'long' | 'full'): Promise<WitnessWrite | null>
  /**
   * The server has done all writes up to the number `stored`, while later ones are in flight. Or,
   * for records that take long to store, it has just taken a part of one: so the witness gets the
   * confirmations that it had `asked` for when that part left. Answers with the number to give as
   * `asked` when the next part is taken; 0 for the first one.
   */
  witnessHeard(asked: number, stored?: number): Promise<number>
  /** Ends the witness: the connection to its server is over, or another page runs it. */
  endWitness(reason: string): Promise<void>
  inspect(): Promise<ReplicaState & { readonly held: HeldFiles }>
  stepDown(reason: string): Promise<void>
  reconfig(voters: readonly ReplicaId[]): Promise<void>
  /** Is the page hidden now? It counts as visible until it says so. */
  pageHidden(hidden: boolean): Promise<void>
  /** The page or gateway of this replica said goodbye. */
  saidGoodbye(peer: ReplicaId): Promise<void>
  /**
   * Another page has opened a session (16 hexadecimal digits). If it is a page of this browser, it
   * holds the session's lock.
   */
  sessionOpened(session: string): Promise<void>
  /** This worker's own page holds the lock of this session, so the worker does not watch it. */
  holdsSession(session: string): Promise<void>
  /** The page of this session said goodbye, or has another session now: this one is to end. */
  sessionEnded(session: string): Promise<void>
  /**
   * This page is being closed, and the worker may be gone before another task runs. So it sends
   * what the other members need to continue before this returns. `session`: the page's own.
   * `returns`: the browser may show the page again; the worker ends all the same, and releases its
   * identity.
   */
  leave(session: string | null, returns: boolean): Promise<void>
  /**
   * Ends the replica, and deletes its identity and log. The page gives up this ensemble, in which
   * nothing was written: another one of its name counts, or its founding was not confirmed.
   */
  discard(): Promise<void>
  /**
   * Hands over if the replica leads, ends it, and releases its identity, so that another worker can
   * have it immediately.
   */
  close(): Promise<void>
}

export interface WitnessWrite {
  /** They count from 1. */
  readonly number: number
  /**
   * To be added to the server's log. Null: the server is only to confirm that this page still is
   * the last one that has written to it. It must do that after it was asked.
   */
  readonly record: ServerLogRecord | null
}

/** Sent by the worker's own `postMessage` before `start` has answered. */
export interface WaitNotice {
  /** True: another tab of this browser claims a replica first. False: it has done that. */
  readonly waitsForTab?: boolean
  /** How many bytes of this browser's data were read so far. */
  readonly bytesRead?: number
}

/** What happens in the worker, in order. Sent over one port. */
export type WorkerEvent =
  /**
   * Every 250 ms: the clock for the page's links and thin clients, because the page's own timers
   * are throttled while it is hidden. `hasSibling`: there is a link to another page of this
   * browser. `hasOther`: there is one to a page of another browser.
   */
  | { readonly kind: 'tick'; readonly hasSibling?: boolean; readonly hasOther?: boolean }
  | { readonly kind: 'changed'; readonly state: Parameters<ReplicaListener['changed']>[0] }
  | {
      readonly kind: 'notice'
      readonly code: Parameters<ReplicaListener['notice']>[0] | 'EnsembleMismatch' | 'WrongSecret'
      readonly message: string
      readonly peer: ReplicaId | null
    }
  | { readonly kind: 'progress'; readonly snapshot: SnapshotProgress }
  | { readonly kind: 'linkOpened'; readonly peer: ReplicaId; readonly attempt: number }
  /**
   * `refused`: the other side gave an answer that will not soon change. `reason` is for tests: the
   * page learns of what a user can fix by notices.
   */
  | {
      readonly kind: 'linkClosed'
      readonly peer: ReplicaId
      readonly attempt: number
      readonly refused: boolean
      readonly reason: string
    }
  /** The further channels of links are needed to these members, and to no others. */
  | { readonly kind: 'linksNeeded'; readonly peers: readonly ReplicaId[] }
  /** A text of another member for this page. It came over the links. */
  | { readonly kind: 'introduced'; readonly text: string }
  /** The lock of this incarnation is free: its worker is gone. */
  | { readonly kind: 'lockFreed'; readonly peer: ReplicaId; readonly incarnation: number }
  /**
   * The last event of a replica that has replaced its log by the server log. Another worker can
   * start from that log once this one has released it.
   */
  | { readonly kind: 'logReplaced' }
  /**
   * The last event otherwise. `databaseClosed`: the browser has closed the log's database. If that
   * still exists, another worker can continue with it once this one has released it.
   */
  | { readonly kind: 'ended'; readonly error: ErrorData | null; readonly databaseClosed?: boolean }
