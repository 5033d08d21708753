import { assert } from '../../base/assert.ts'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { follows, type Zxid } from '../../base/zxid.ts'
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
 * Each incarnation has this many snapshot serials of its own, so that no two snapshots share one.
 */
const SERIALS = 2 ** 20
const DURABLE = { sync: true } as const

export interface StoredLog {
  readonly recovered: Recovered
  readonly layout: Layout
}

/**
 * Whether the directory holds a replica. If not, it is empty: rejects with StorageFailed if it has
 * other content, such as the records of a signaling server.
 */
export async function holdsReplica({ db, directory }: LevelStore): Promise<boolean> {
  if ((await db.get(IDENTITY)) !== undefined) return true
  const [other] = await db.keys({ limit: 1 }).all()
  if (other === undefined) return false
  throw storageFailed(`${directory} holds no replica, but something else (${other}): choose an empty directory`)
}

/**
 * Whether the log was founded or joined with this secret. If the directory has no tag (earlier
 * builds wrote none, and a gateway without `ensemble` writes none), every secret is accepted: to
 * record the first one that comes could record a mistyped one, and shut out the right one.
 */
export async function knowsSecret(store: LevelStore, tag: string): Promise<boolean> {
  const kept = await store.db.get(SECRET)
  return kept === undefined || fromUtf8(kept) === tag
}

/** Writes a new identity with its first entries: on disk when this resolves, all or nothing. */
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
 * Makes the caller the only writer of the log, and reads it: checks the log, raises the incarnation
 * on disk, and then reads everything. Must run within `LevelStore.inTurn`. Rejects with
 * UpdateNeeded, and has written nothing, if the directory has a later format or `demandReadable`
 * throws that. Rejects with StorageFailed if anything is garbled or missing, and never guesses.
 * (LevelDB itself removes a last write that a crash has torn.)
 */
export async function claim(store: LevelStore, demandReadable: DemandReadable): Promise<StoredLog> {
  const { db } = store
  const [kept, stateBytes, lineage] = await Promise.all([db.get(IDENTITY), db.get(STATE), db.get(LINEAGE)])
  if (kept === undefined || stateBytes === undefined) throw storageFailed('the directory holds no replica')
  const before = decodeIdentity(kept)
  const state = withLineage(decodeState(stateBytes), lineage)
  // Checked before anything is written: a log of a later format must stay as it is.
  await readLog(db, before, state, [], demandReadable)
  const identity = { ...before, incarnation: nextIncarnation(before.incarnation, Date.now()) }
  await db.put(IDENTITY, encodeIdentity(identity), DURABLE)
  store.incarnation = identity.incarnation
  const snapshot = await readSnapshot(db, state)
  return readLog(db, identity, state, snapshot, demandReadable)
}

/** `unreadable` may throw a better reason than a garbled record, such as a later log format. */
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

/** Reads the records of the log, and checks that no entry is missing between them. */
async function readLog(
  db: Level,
  identity: Identity,
  state: StateRecord,
  snapshot: readonly Uint8Array[],
  demandReadable: DemandReadable,
): Promise<StoredLog> {
  const { acceptedEpoch, currentEpoch, base, baseConfig, memory, demoted } = state
  const entries: Entry[] = []
  const batches: Batch[] = []
  let { committed } = state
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
