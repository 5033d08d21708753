// The transaction log (`TxnLog`) of a replica in Node, stored in LevelDB. To
// write to a log, a replica first *claims* it. Each claim raises the log's *incarnation* number,
// which fences off earlier writers. `store.inTurn` runs its callbacks one at a time.

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { VERSION } from '../../base/build.ts'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { Zxid } from '../../base/zxid.ts'
import { GroupCommit, type Write } from '../../storage/group-commit.ts'
import type { Layout, Step } from '../../storage/layout.ts'
import type { DemandReadable, Recovered, TxnLog } from '../../storage/txn-log.ts'
import type { Entry } from '../../zab/entry.ts'
import { demandReadable } from '../../zab/format.ts'
import { encodeChunk, encodeLineage, encodeState } from './records.ts'
import { claim, createLog, holdsReplica, knowsSecret } from './recover.ts'
import { wasCopied } from './restore-detection.ts'
import { writeCopy } from './set-aside-copy.ts'
import { chunkKey, LevelStore, LINEAGE, reasonOf, STATE, storageFailed } from './store.ts'
import { WriteBatch } from './write.ts'

export interface NewIdentity {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  readonly entries: readonly Entry[]
}

export interface OpenLog {
  readonly log: TxnLog
  readonly recovered: Recovered
}

export interface LevelLogOptions {
  /**
   * Called if the directory is empty. Returns the ids of the new replica and its ensemble. If the
   * replica creates the ensemble, `entries` are the first log entries; if it joins an existing one,
   * they are empty.
   */
  newIdentity(): Promise<NewIdentity> | NewIdentity
  /**
   * A hash of the ensemble's secret. A log that was created with another secret is refused. If
   * omitted, every log is accepted.
   */
  readonly secretTag?: string
}

/**
 * Opens the log in a directory. If the directory is empty, it first creates the log of a new
 * replica. Other processes cannot open the directory until the log is closed. `path` is where the
 * log lies, which may be a subfolder.
 */
export async function openLevelLog(
  directory: string,
  options: LevelLogOptions,
): Promise<OpenLog & { readonly path: string }> {
  const store = await LevelStore.open(directory)
  try {
    if (!(await holdsReplica(store))) {
      const { ensemble, replica, entries } = await options.newIdentity()
      await createLog(store, { ensemble, replica }, entries, options.secretTag)
    } else if (options.secretTag !== undefined && !(await knowsSecret(store, options.secretTag)))
      throw new KeeperError(
        'WrongSecret',
        `The log in ${directory} is of an ensemble with another secret: use that secret, or another folder.`,
      )
    const { log, recovered } = await claimReadableLog(store)
    return { recovered, path: store.directory, log: { ...log, close: () => log.close().finally(() => store.close()) } }
  } catch (error) {
    await store.close()
    throw error
  }
}

/**
 * Claims a store's log for a replica. Rejects with UpdateNeeded if the log has a newer format than
 * this version knows. `recovered.copied` means that it may be stale, as after a restore.
 */
export async function claimReadableLog(store: LevelStore): Promise<OpenLog> {
  const { log, recovered } = await claimLevelLog(store, (kept) => demandReadable(kept, VERSION))
  return { log, recovered: (await wasCopied(store)) ? { ...recovered, copied: true } : recovered }
}

/**
 * Makes the caller the only writer of an open store's log: logs from earlier claims can no longer
 * write. `demand` sees the stored log, and throws to refuse it. Closing the log leaves the store
 * open.
 */
export const claimLevelLog = (store: LevelStore, demand: DemandReadable = () => undefined): Promise<OpenLog> =>
  store.inTurn(async () => {
    const { layout, recovered } = await claim(store, demand)
    return { log: levelTxnLog(store, recovered.incarnation, layout), recovered }
  })

/**
 * The bytes of a snapshot that go into one LevelDB write. The parts alternate with log writes. If
 * they were smaller, a large snapshot would take long under heavy load, and the log would grow
 * meanwhile.
 */
const PART_BYTES = 2_000_000

/**
 * Creates the log with group commit: each group of writes is one LevelDB batch. The batch is
 * fsynced unless all of its writes are `relaxed`. `layout` is an in-memory model of the stored log,
 * which translates changes (append, truncate, install a snapshot) into database steps.
 */
function levelTxnLog(store: LevelStore, incarnation: number, layout: Layout): TxnLog {
  let snapshots: Promise<unknown> = Promise.resolve()

  /** Must run within `inTurn`, so that no other claim can come between the check and the write. */
  const checkClaim = (): void => {
    if (store.incarnation !== incarnation) throw storageFailed('another replica has taken over this log')
  }

  const commit = (group: readonly Write[]): Promise<void> =>
    store.inTurn(async () => {
      checkClaim()
      const before = layout.state.committed
      for (const { committed } of group) layout.noteCommitted(committed)
      const steps = layout.planAll(group)
      // The state record holds the epochs, the snapshot's position and the committed zxid. Each log
      // record carries the committed zxid too. So an increase of that zxid needs a write of the
      // state record only if the batch contains nothing else.
      const stateChanged = layout.takeStateChanged() || (steps.length === 0 && layout.state.committed > before)
      const batch = new WriteBatch(store.db, layout.state.committed)
      for (const step of steps) await batch.add(step)
      if (stateChanged) {
        batch.put(STATE, encodeState(layout.state))
        // The lineage (which replica led each epoch) belongs to the state, but is stored under its
        // own key.
        batch.put(LINEAGE, encodeLineage(layout.state))
      }
      await batch.write(!group.every(({ relaxed }) => relaxed))
    })

  const writes = new GroupCommit(commit, asFailure)

  /**
   * Writes the snapshot of the tree at `zxid` in parts, so that log writes can run in between.
   * Resolves with the number of chunks.
   */
  const saveSnapshot: TxnLog['saveSnapshot'] = async (zxid, config, chunks, dropUpTo) => {
    const written = layout.beginSnapshot()
    let count = 0
    let part: Uint8Array[] = []
    let size = 0
    const writePart = (): Promise<void> => {
      const values = part
      const first = count - values.length
      part = []
      size = 0
      return store.inTurn(async () => {
        checkClaim()
        const batch = store.db.batch()
        for (const [i, value] of values.entries()) batch.put(chunkKey(zxid, written.serial, first + i), value)
        await batch.write({ sync: true })
      })
    }
    for (const chunk of chunks) {
      if (writes.failure !== null) throw writes.failure
      count++
      part.push(encodeChunk(chunk))
      size += chunk.length
      if (size >= PART_BYTES) await writePart()
    }
    if (part.length > 0) await writePart()
    // One last write makes the snapshot current, and drops the log records up to `dropUpTo`.
    const changes = (): Step[] => layout.planSnapshot(zxid, config, written, count, dropUpTo)
    await writes.write({ changes, relaxed: false, committed: 0 as Zxid })
    store.freeSpace(dropUpTo, zxid, written.serial)
    return count
  }

  return {
    write: (changes, options) => writes.write({ changes, ...options }),
    saveSnapshot(zxid, config, chunks, dropUpTo) {
      const saved = snapshots
        .then(() => saveSnapshot(zxid, config, chunks, dropUpTo))
        .catch((error: unknown) => {
          const failure = asFailure(error)
          writes.fail(failure)
          throw failure
        })
      snapshots = saved.catch(swallow())
      return saved
    },
    // Stores a backup of the tree in a subfolder, where it outlives this log.
    keepCopy: (zxid, chunks) =>
      writeCopy(store.directory, zxid, chunks).catch((error: unknown) => {
        throw asFailure(error)
      }),
    usage: async () => ({ entries: layout.entries, bytes: await bytesIn(store.directory) }),
    async close() {
      await snapshots
      await writes.close()
    },
  }
}

const asFailure = (error: unknown): KeeperError =>
  error instanceof KeeperError ? error : storageFailed(`the log could not be written: ${reasonOf(error)}`, error)

async function bytesIn(directory: string): Promise<number | null> {
  try {
    const names = await readdir(directory)
    const sizes = await Promise.all(
      names.map((name) =>
        stat(join(directory, name)).then(
          ({ size }) => size,
          () => 0,
        ),
      ),
    )
    return sizes.reduce((sum, size) => sum + size, 0)
  } catch {
    return null
  }
}
