// Creates a gateway's log in LevelDB, and reads and validates it at startup. Each start *claims*
// the log by raising its *incarnation*, a number that fences off earlier writers.
import { assert } from '../../base/assert.ts'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { follows, type Zxid } from '../../base/zxid.ts'
import { demandReadable as demandThisVersion, votersOfEntry } from '../../replica/bootstrap.ts'
import { nextIncarnation } from '../../storage/incarnation.ts'
import { type Batch, Layout } from '../../storage/layout.ts'
import { EMPTY_STATE, type StateRecord } from '../../storage/schema.ts'
import { committedOf, type DemandReadable, type Recovered } from '../../storage/txn-log.ts'
import type { Entry } from '../../zab/entry.ts'
import {
  decodeChunk,
  decodeIdentity,
  decodeLogRecord,
  decodeState,
  encodeIdentity,
  encodeLogRecord,
  encodeState,
  type Identity,
  withLineage,
} from './records.ts'
import {
  chunkPrefix,
  IDENTITY,
  type Level,
  type LevelStore,
  LINEAGE,
  LOG_END,
  logKey,
  logZxid,
  SECRET,
  SNAPSHOTS,
  STATE,
  storageFailed,
} from './store.ts'

/**
 * Each incarnation gets its own range of this many snapshot serial numbers, so that no two
 * snapshots share a number.
 */
const SERIALS = 2 ** 20
const DURABLE = { sync: true } as const

/**
 * `recovered` is the log's content, from which the replica starts. `layout` is an in-memory model
 * of where its records lie, by which later writes are planned.
 */
export interface StoredLog {
  readonly recovered: Recovered
  readonly layout: Layout
}

/**
 * Returns true if the directory holds a replica, and false if it is empty. Rejects with
 * StorageFailed if it has other content, such as the records of a signaling server.
 */
export async function holdsReplica({ db, directory }: LevelStore): Promise<boolean> {
  if ((await db.get(IDENTITY)) !== undefined) return true
  const [other] = await db.keys({ limit: 1 }).all()
  if (other === undefined) return false
  throw storageFailed(`${directory} holds no replica, but something else (${other}): choose an empty directory`)
}

/**
 * Returns true if `tag`, the hash of a secret, may open the store. A log that has no tag, as that
 * of a standalone gateway, gets this one, so that no other secret opens it afterwards.
 *
 * That happens only if its replica is the only voter, because a standalone gateway then still opens
 * the log after a mistyped secret. Any other log stays without a tag: it commits nothing without
 * the voters' secret, but can be read offline.
 */
export async function knowsSecret(store: LevelStore, tag: string): Promise<boolean> {
  const { db } = store
  const kept = await db.get(SECRET)
  if (kept !== undefined) return fromUtf8(kept) === tag
  if (!(await holdsReplica(store))) return true
  const { identity, state } = await readHead(db)
  const { recovered } = await readLog(db, identity, state, [], demandThisVersion)
  if (votesAlone(recovered)) await db.put(SECRET, utf8(tag), DURABLE)
  return true
}

/** Returns true if this replica is the only voter in the log's newest configuration. */
export function votesAlone({ replica, entries, baseConfig }: Recovered): boolean {
  const config = entries.findLast(({ kind }) => kind === 'config') ?? baseConfig
  const voters = config === null ? [] : votersOfEntry(config)
  return voters.length === 1 && voters[0] === replica
}

/**
 * Atomically writes a new identity and its first log entries. They are on disk when this resolves.
 */
export async function createLog(
  store: LevelStore,
  identity: Pick<Identity, 'ensemble' | 'replica'>,
  entries: readonly Entry[],
  secretTag?: string,
): Promise<void> {
  const batch = store.db.batch()
  const steps = new Layout(EMPTY_STATE, [], SERIALS).plan([{ kind: 'append', entries }])
  for (const step of steps) {
    assert(step.kind === 'put', 'a founding only appends')
    batch.put(logKey((step.entries[0] as Entry).zxid), encodeLogRecord(step.entries, EMPTY_STATE.committed))
  }
  batch.put(STATE, encodeState(EMPTY_STATE))
  batch.put(IDENTITY, encodeIdentity({ ...identity, incarnation: 0 }))
  if (secretTag !== undefined) batch.put(SECRET, utf8(secretTag))
  await batch.write(DURABLE)
}

/**
 * Makes the caller the only writer of the log: validates the log, raises the incarnation on disk,
 * and then reads everything. Must run within `LevelStore.inTurn`.
 *
 * Rejects with UpdateNeeded, before writing anything, if the directory has a newer format or
 * `demandReadable` throws that error. Rejects with StorageFailed if anything is corrupt or missing,
 * and attempts no repair. (LevelDB itself discards a last write that a crash has torn.)
 */
export async function claim(store: LevelStore, demandReadable: DemandReadable): Promise<StoredLog> {
  const { db } = store
  const { identity: before, state } = await readHead(db)
  // Validate before writing anything: a log in a newer format must stay untouched.
  await readLog(db, before, state, [], demandReadable)
  const identity = { ...before, incarnation: nextIncarnation(before.incarnation, Date.now()) }
  await db.put(IDENTITY, encodeIdentity(identity), DURABLE)
  store.incarnation = identity.incarnation
  const snapshot = await readSnapshot(db, state)
  return readLog(db, identity, state, snapshot, demandReadable)
}

/** Reads the records that describe the log. */
async function readHead(db: Level): Promise<{ readonly identity: Identity; readonly state: StateRecord }> {
  const [kept, stateBytes, lineage] = await Promise.all([db.get(IDENTITY), db.get(STATE), db.get(LINEAGE)])
  if (kept === undefined || stateBytes === undefined) throw storageFailed('the directory holds no replica')
  const identity = decodeIdentity(kept)
  // The lineage lists which replica led each epoch. It is part of the state, but is stored under
  // its own key.
  const state = withLineage(decodeState(stateBytes), lineage)
  return { identity, state }
}

/**
 * Decodes a log record. If that fails, `unreadable` is called first, and may throw a more precise
 * error, such as that the log has a newer format.
 */
function readLogRecord(key: string, value: Uint8Array, unreadable: () => void): ReturnType<typeof decodeLogRecord> {
  try {
    return decodeLogRecord(key, value)
  } catch (error) {
    unreadable()
    throw error
  }
}

async function readSnapshot(db: Level, state: StateRecord): Promise<Uint8Array[]> {
  const own = chunkPrefix(state.base, state.snapshotSerial)
  const chunks: Uint8Array[] = []
  for await (const [key, value] of db.iterator(SNAPSHOTS)) {
    if (key.startsWith(own)) chunks.push(decodeChunk(key, value))
    // The chunk belongs to a snapshot that was not finished, for example because of a crash.
    else await db.del(key)
  }
  if (chunks.length !== state.snapshotChunks) throw storageFailed('the snapshot is incomplete')
  return chunks
}

/**
 * Reads the records of the log, and checks that no entry is missing between them. Returns the
 * entries after the snapshot, together with the stored state.
 */
async function readLog(
  db: Level,
  identity: Identity,
  state: StateRecord,
  snapshot: readonly Uint8Array[],
  demandReadable: DemandReadable,
): Promise<StoredLog> {
  // `base` is the snapshot's zxid, and `baseConfig` the configuration there. `memory` is what other
  // voters have promised and acknowledged. `demoted` means that this replica may have lost
  // acknowledged writes, and must not vote until a leader allows it again.
  const { acceptedEpoch, currentEpoch, base, baseConfig, memory, demoted } = state
  const entries: Entry[] = []
  const batches: Batch[] = []
  let { committed } = state
  // `logFrom` is the zxid just before the first stored record. It may lie before the snapshot.
  let previous = state.logFrom
  for await (const [key, value] of db.iterator({ gte: logKey(0 as Zxid), lt: LOG_END })) {
    const record = readLogRecord(key, value, () => demandReadable({ baseConfig, entries }))
    const first = logZxid(key)
    const last = record.entries.at(-1)?.zxid
    if (last === undefined || record.entries[0]?.zxid !== first) throw storageFailed(`the record ${key} is garbled`)
    if (!follows(previous, first)) throw storageFailed(`the log has a hole between ${previous} and ${first}`)
    batches.push({ first, last })
    for (const entry of record.entries) if (entry.zxid > state.base) entries.push(entry)
    if (record.committed > committed) committed = record.committed
    previous = last
  }
  demandReadable({ baseConfig, entries })
  if (previous < state.base) throw storageFailed('the log ends before its snapshot')
  return {
    layout: new Layout(state, batches, identity.incarnation * SERIALS),
    recovered: {
      ...identity,
      acceptedEpoch,
      currentEpoch,
      base,
      baseConfig,
      snapshot,
      entries,
      memory,
      demoted,
      committed: committedOf(committed, { base, entries }),
    },
  }
}
