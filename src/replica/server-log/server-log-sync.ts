import type { EnsembleId } from '../../base/ids.ts'
import { follows, type Zxid } from '../../base/zxid.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import type { TxnLog } from '../../storage/txn-log.ts'
import type { DurableChange } from '../../zab/facts.ts'
import { configEntryAt, configOf, entriesBetween, holdsZxid, lastZxid } from '../../zab/history.ts'
import { takeProgressChange } from '../../zab/known-progress.ts'
import { type Lineage, partingPoint, withEpoch } from '../../zab/lineage.ts'
import type { Peer } from '../../zab/peer.ts'
import { hasQuorum } from '../../zab/quorum.ts'
import { witnessOf } from '../../zab/witness.ts'
import { demandReadable } from '../bootstrap.ts'
import { deliverEntries } from '../delivery.ts'
import type { Replica } from '../replica.ts'
import {
  committedIn,
  entriesRecord,
  isNeeded,
  readEnd,
  readLastRecords,
  readRecords,
  type ServerLogEnd,
  type ServerLogHistory,
  type ServerLogRecord,
  type StoredWitness,
  snapshotRecord,
} from './records.ts'
import { type BegunSnapshot, SnapshotEncoder, type SnapshotSource } from './snapshot-source.ts'

/** What a member needs of its replica for the logs that signaling servers keep. */
export interface ServerLogReplica extends SnapshotSource {
  /**
   * The next part of the ensemble's log for a server that keeps it. `end`: where the server's log
   * ends (null: there is none). `fromSnapshot`: that log is to begin again with a snapshot. Waits
   * until something is committed that the server lacks. Null: this replica does not lead.
   */
  nextRecord(end: string | null, fromSnapshot: boolean): Promise<ServerLogRecord | null>
  /**
   * Stores a copy of what a server keeps, because the leader's log replaces it there: one of the
   * two was restored from a backup. The copy is one of `copies`.
   */
  setRecordsAside(records: readonly ServerLogRecord[]): Promise<void>
  /** Has this replica no leader, and less than a server whose log has this end? */
  lacksRecords(end: string): Promise<boolean>
  /** Returns the index of the last of these ends up to which this replica has a server's log, or -1. */
  findKnownRecord(ends: readonly string[]): Promise<number>
  /**
   * Takes over the log that a server keeps. The records begin with a snapshot, or with one that
   * `findKnownRecord` has named. Then this replica ends, as if the browser had closed its database,
   * and the next one has that log. False: this replica has a leader, or knows something that the
   * server lacks. `needsAll`: only the records from the snapshot on will do.
   */
  takeRecords(records: readonly ServerLogRecord[]): Promise<boolean | 'needsAll'>
}

/**
 * A replica's side of the log that signaling servers keep for its ensemble. The leader writes it. A
 * replica that finds no leader reads it, because the devices that know more may all be off.
 */
export class ServerLogSync {
  readonly #replica: Replica
  readonly #log: Pick<TxnLog, 'keepCopy'>
  readonly #ensemble: EnsembleId
  readonly #server: ReplicaServer
  readonly #newServer: () => ReplicaServer
  readonly #setAside: () => void
  readonly #encoder: SnapshotEncoder
  readonly #waiting: (() => void)[] = []
  /** Has this replica ended because it took over the log of a server? */
  hasReplacedLog = false

  /**
   * `server`: the replica's. `newServer` makes an empty one. `setAside` is called when a copy of
   * the tree was kept, because the ensemble has gone on without a part of it.
   */
  constructor(
    replica: Replica,
    log: Pick<TxnLog, 'keepCopy'>,
    ensemble: EnsembleId,
    server: ReplicaServer,
    newServer: () => ReplicaServer,
    setAside: () => void = () => undefined,
  ) {
    this.#replica = replica
    this.#log = log
    this.#ensemble = ensemble
    this.#server = server
    this.#newServer = newServer
    this.#setAside = setAside
    this.#encoder = new SnapshotEncoder(server)
  }

  /** The methods for the replica's member. They need no `this`. */
  readonly api: ServerLogReplica = {
    nextRecord: (end, fromSnapshot) => this.#next(end, fromSnapshot),
    setRecordsAside: (records) => this.#copy(records),
    lacksRecords: async (end) => lacks(this.#replica.peer, this.#ensemble, readEnd(end)),
    findKnownRecord: async (ends) => ends.findLastIndex((end) => isPart(this.#replica.peer, readEnd(end))),
    takeRecords: (records) => this.#take(records),
    snapshotBytes: async () => this.#encoder.estimate,
    beginSnapshot: async (end, mayExtend) => this.#beginSnapshot(end, mayExtend),
    nextSnapshotPiece: async (id) => this.#encoder.next(id),
  }

  async #next(end: string | null, fromSnapshot: boolean): Promise<ServerLogRecord | null> {
    const { peer } = this.#replica
    while (isLeading(peer)) {
      const record = nextRecord(peer, this.#server, this.#ensemble, end, fromSnapshot)
      if (record?.snapshot) this.#encoder.measured(record)
      if (record !== null) return record
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
    return null
  }

  /** Something was committed, or this replica does not lead any more. */
  wake(): void {
    // They go on when the present turn is over.
    for (const goOn of this.#waiting.splice(0)) goOn()
  }

  #beginSnapshot(from: string, mayExtend: boolean): BegunSnapshot | null {
    const { peer } = this.#replica
    const { history, delivered } = peer
    if (!isLeading(peer) || peer.diverged || this.#server.applied !== delivered) return null
    const before: ServerLogRecord[] = []
    let kept = readEnd(from)
    if (kept.ensemble !== this.#ensemble || !isPart(peer, kept) || !holdsZxid(history, kept.last)) return null
    while (kept.last < delivered) {
      const record = mayExtend ? nextRecord(peer, this.#server, this.#ensemble, JSON.stringify(kept)) : null
      if (record === null) return null
      before.push(record)
      kept = readEnd(record.end)
    }
    const { ensemble, epoch, led, last, witness } = kept
    const committed = Math.max(witness?.committed ?? 0, delivered) as Zxid
    const end: ServerLogEnd = { ensemble, epoch, led, last, ...(witness && { witness: { ...witness, committed } }) }
    const id = this.#encoder.begin({
      lineage: peer.lineage.filter((one) => one.epoch <= epoch),
      base: delivered,
      config: configEntryAt(history, delivered),
      chunks: this.#server.snapshot(),
      entries: entriesBetween(history, delivered, last),
    })
    return { id, before, follower: entriesRecord(history, last, end) }
  }

  async #copy(records: readonly ServerLogRecord[]): Promise<void> {
    const { base, chunks, entries, end } = readRecords(records)
    const tree = this.#newServer()
    tree.restore(base, chunks)
    deliverEntries(tree, entries)
    await this.#log.keepCopy(end.last, tree.snapshot())
  }

  async #take(records: readonly ServerLogRecord[]): Promise<boolean | 'needsAll'> {
    const { peer } = this.#replica
    const end = readEnd(records.at(-1)?.end ?? '')
    const { witness } = end
    if (!lacks(peer, this.#ensemble, end)) return false
    const all = witness !== undefined && needs(peer, witness)
    const isWhole = records.some(({ snapshot }) => snapshot)
    // The replica's log may have changed since it has named the first record.
    if (!isWhole && !isPart(peer, readEnd(records[0]?.end ?? ''))) return false
    const kept = isWhole ? readRecords(records, all) : readLastRecords(peer.lineage, records, all)
    if (!isWhole && !canExtend(peer, kept)) return 'needsAll'
    demandReadable({ baseConfig: kept.config, entries: kept.entries })
    // A log that begins with an unreadable snapshot could never be opened again.
    if (kept.chunks !== null) this.#newServer().decodeSnapshot(kept.base, kept.chunks)
    const changes = () =>
      witness !== undefined && isNeeded(witness) ? changesToJoin(peer, kept) : changesToTake(peer, kept)
    let taken = changes()
    if (taken === null) return false
    let copied: Zxid | null = null
    const copy = async () => {
      const { applied } = this.#server.status()
      if (copied === applied) return
      await this.#log.keepCopy(applied, this.#server.snapshot())
      copied = applied
    }
    if (taken.aside) {
      await copy()
      // Meanwhile the replica may have found a leader.
      if (!lacks(peer, this.#ensemble, end)) return false
      taken = changes()
      if (taken === null) return false
      this.#setAside()
    }
    this.hasReplacedLog = true
    // A page that leads has gone on during the first copy.
    await this.#replica.endWith(taken.changes, taken.committed, taken.aside ? copy : undefined)
    return true
  }
}

const isLeading = ({ role, halted }: Readonly<Peer>): boolean =>
  role.kind === 'leading' && role.phase === 'broadcast' && !halted

/**
 * The leader's next record for a server whose log has this end; null if that has everything. If the
 * server's log is not a part of the leader's, or ends before what memory holds, this is a snapshot;
 * also if the log is to begin `anew`.
 */
export function nextRecord(
  peer: Readonly<Peer>,
  server: ReplicaServer,
  ensemble: EnsembleId,
  kept: string | null,
  fromSnapshot = false,
): ServerLogRecord | null {
  const { history, lineage, delivered, currentEpoch: epoch } = peer
  const led = lineage.at(-1) ?? null
  // Until then the log may lack a part of what the epoch began with.
  if (led?.after != null && delivered < led.after) return null
  const end: ServerLogEnd = { ensemble, epoch, led, last: delivered }
  const theirs = kept === null ? null : readEnd(kept)
  if (!fromSnapshot && theirs?.witness !== undefined && !mayReplace(peer, theirs, theirs.witness)) return null
  const relation = theirs === null ? 'older' : relationOf(peer, theirs, ensemble)
  if (!fromSnapshot && theirs !== null && relation === 'part') {
    const begun = lineage.filter((one) => one.epoch > theirs.epoch)
    return theirs.last < delivered ? entriesRecord(history, theirs.last, { ...end, begun }) : null
  }
  if (peer.diverged || server.status().applied !== delivered) return null
  const config = configEntryAt(history, delivered)
  const snapshot = { lineage, base: delivered, config, chunks: server.snapshot(), entries: [] }
  return snapshotRecord(end, snapshot, relation === 'other')
}

/**
 * Only a witness that votes may write to its log. It votes by the configuration of this leader; or
 * by its own, and this leader was restored from a time before that.
 */
const mayReplace = (peer: Readonly<Peer>, kept: ServerLogEnd, witness: StoredWitness): boolean =>
  witness.replica !== witnessOf(configOf(peer.history)) && (!isNeeded(witness) || isPart(peer, kept))

/**
 * Is the server's log a part of the replica's own? Two logs that have the beginning of one epoch in
 * common are equal up to the earlier of their ends of that epoch.
 */
export function isPart({ history, lineage }: Readonly<Peer>, { epoch, led, last }: ServerLogEnd): boolean {
  const at = lineage.findIndex((one) => one.epoch === epoch)
  const start = lineage[at]
  if (led === null || start?.leader !== led.leader || start.incarnation !== led.incarnation) return false
  const next = lineage[at + 1]
  const end = next === undefined ? lastZxid(history) : next.after
  return end !== null && last <= end
}

/**
 * Compares a kept log with the replica's own. It is a part of that, and memory holds what follows;
 * or it ends earlier than memory goes back; or it has something that the own one lacks.
 */
function relationOf(peer: Readonly<Peer>, end: ServerLogEnd, own: EnsembleId) {
  const { history, lineage, currentEpoch } = peer
  const isHeld = holdsZxid(history, end.last)
  if (end.ensemble !== own) return 'other'
  if (isPart(peer, end)) return isHeld ? 'part' : 'older'
  // Of epochs before an earlier build went on with the log, and before the last 256, only the zxids
  // can be compared.
  const isUnknown = end.epoch < (lineage[0]?.epoch ?? currentEpoch + 1)
  return isUnknown && (isHeld || end.last <= history.base) ? 'older' : 'other'
}

/**
 * Has the replica no leader, and does a kept log with this end know more? If every quorum needs the
 * witness whose log it is, no other log can go on. Then this is also true of a leader that was
 * restored from a time before that.
 */
export function lacks(peer: Readonly<Peer>, own: EnsembleId, kept: ServerLogEnd): boolean {
  const { role, committed, currentEpoch, history } = peer
  const { witness } = kept
  if (role.kind === 'following' || kept.ensemble !== own) return false
  if (witness !== undefined && isNeeded(witness)) return !isPart(peer, kept)
  const hasMore =
    witness !== undefined && needs(peer, witness) ? kept.last > lastZxid(history) : committedIn(kept) > committed
  return role.kind === 'looking' && (kept.epoch > currentEpoch || (kept.epoch === currentEpoch && hasMore))
}

/**
 * Is there no quorum without this witness, by the replica's own log? Then the replica must have all
 * that the witness has before it can lead, also what was not committed.
 */
function needs({ history }: Readonly<Peer>, { replica }: StoredWitness): boolean {
  const config = configOf(history)
  return config !== null && !hasQuorum(config, (id) => id !== replica)
}

/**
 * Up to where are both logs equal? A witness may have entered an epoch before it had all that this
 * began with.
 */
function commonWith({ history, lineage }: Readonly<Peer>, { lineage: theirs, end: { last } }: ServerLogHistory): Zxid {
  const parting = partingPoint({ lineage, last: lastZxid(history) }, { lineage: theirs, last }) ?? 0
  return Math.min(parting, last) as Zxid
}

/** What a replica writes to its disk, and what is known to be committed then. */
interface Taken {
  readonly changes: readonly DurableChange[]
  readonly committed: Zxid
  /**
   * The replica knows something to be committed that is not in there. A copy of its tree comes
   * first.
   */
  readonly aside: boolean
}

/**
 * What a page writes to go on with the log of a witness that every quorum needs. If the page has
 * all of it, it only enters the witness's epoch. `aside`: the page knows something to be committed
 * that is not in there, because one of the two was restored.
 */
function changesToJoin(peer: Readonly<Peer>, kept: ServerLogHistory): Taken {
  const { history, lineage, committed } = peer
  const { epoch, last, led } = kept.end
  const own = lastZxid(history)
  const common = commonWith(peer, kept)
  if (common !== last || led === null || epoch <= peer.currentEpoch || !holdsZxid(history, common))
    return { changes: replacement(peer, kept), committed: shownBy(peer, kept), aside: common < committed }
  // What only this page has, and does not know to be committed, was given up by a later leader.
  const isCut = committed <= common && common < own
  const entered = withEpoch(lineage, { ...led, after: isCut ? common : own })
  return {
    changes: [...(isCut ? [{ kind: 'truncate', zxid: common } as const] : []), ...entering(peer, epoch, entered)],
    committed,
    aside: false,
  }
}

/**
 * How much of a witness's log a page may show before it leads. The witness may have more than its
 * leader has counted so far. That leader may still answer reads, because this page has written
 * nothing yet that would end its witness.
 */
const shownBy = (peer: Readonly<Peer>, { base, chunks, end }: ServerLogHistory): Zxid =>
  Math.max(chunks === null ? peer.committed : base, end.witness?.committed ?? end.last) as Zxid

/** Enters an epoch of a log with this lineage. */
function entering(peer: Readonly<Peer>, epoch: number, lineage: Lineage): readonly DurableChange[] {
  const accepted = Math.max(peer.acceptedEpoch, epoch)
  const next = { ...peer, lineage, knownProgress: new Map(peer.knownProgress), progressUnwritten: true }
  return [
    { kind: 'acceptedEpoch', epoch: accepted },
    { kind: 'currentEpoch', epoch },
    ...takeProgressChange(next, accepted),
  ]
}

/**
 * Can the replica get this log, which lacks its snapshot, by truncating and extending its own? It
 * cannot if one of the two was restored, so that it would have to give up what is committed.
 */
function canExtend(peer: Readonly<Peer>, kept: ServerLogHistory): boolean {
  const common = commonWith(peer, kept)
  const next = kept.entries.find(({ zxid }) => zxid > common)
  const continues = next === undefined ? common === kept.end.last : follows(common, next.zxid)
  const isLater = kept.end.epoch >= peer.currentEpoch && common >= peer.committed
  return continues && isLater && common >= Math.min(kept.base, kept.end.last) && holdsZxid(peer.history, common)
}

/** The changes that make the replica's log equal to this one. */
function replacement(peer: Readonly<Peer>, kept: ServerLogHistory): readonly DurableChange[] {
  const { base, config, chunks } = kept
  const from = chunks === null ? commonWith(peer, kept) : base
  const entries = kept.entries.filter(({ zxid }) => zxid > from)
  const cut = from < lastZxid(peer.history) ? [{ kind: 'truncate', zxid: from } as const] : []
  return [
    ...(chunks === null ? cut : [{ kind: 'install', zxid: base, config, chunks } as const]),
    ...(entries.length === 0 ? [] : [{ kind: 'append', entries } as const]),
    ...entering(peer, kept.end.epoch, kept.lineage),
  ]
}

/**
 * What a replica without a leader writes to take over a kept log: the same as after a
 * synchronization with the leader that wrote it, whose followers had promised its epoch and had all
 * of this. So it may vote with it, if it votes. Null: it knows something to be committed that the
 * kept log lacks, and keeps its own.
 */
function changesToTake(peer: Readonly<Peer>, kept: ServerLogHistory): Taken | null {
  const { epoch, last } = kept.end
  const common = commonWith(peer, kept)
  if (common < peer.committed) return null
  // Entries after it may be needed by others, and stay.
  const changes = epoch === peer.currentEpoch && common === last ? [] : replacement(peer, kept)
  return { changes, committed: shownBy(peer, kept), aside: false }
}
