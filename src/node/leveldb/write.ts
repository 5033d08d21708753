import type { Zxid } from '../../base/zxid.ts'
import type { Step } from '../../storage/layout.ts'
import type { Entry } from '../../zab/entry.ts'
import { decodeLogRecord, encodeChunk, encodeLogRecord } from './records.ts'
import { chunkKey, chunkPrefix, type Level, LOG_END, logKey, SNAPSHOTS, storageFailed } from './store.ts'

/**
 * Translates the steps of one write to a gateway's transaction log into one atomic LevelDB batch.
 * Each step sees the result of the steps before it. The log consists of records of consecutive
 * entries, keyed by their first zxid, and of snapshots, which are split into chunks.
 */
export class WriteBatch {
  readonly #db: Level
  /** The highest zxid known to be committed. It is stored in each record that is written. */
  readonly #committed: Zxid
  /** The pending writes by key. A null value deletes the key. */
  readonly #changes = new Map<string, Uint8Array | null>()

  constructor(db: Level, committed: Zxid) {
    this.#db = db
    this.#committed = committed
  }

  put(key: string, value: Uint8Array): void {
    this.#changes.set(key, value)
  }

  /**
   * Adds a step:
   *
   * - `put` appends a record.
   * - `clear` deletes all records.
   * - `forget` deletes the records that start at or before `zxid`.
   * - `chunks` stores a snapshot, which `zxid` and `serial` identify.
   * - `sweep` deletes all snapshots except the one with this `zxid` and `serial`.
   * - `cut` deletes the entries after `zxid`. If a record has entries on both sides of the cut,
   *   `split` is its first zxid.
   */
  async add(step: Step): Promise<void> {
    switch (step.kind) {
      case 'put':
        return this.put(logKey((step.entries[0] as Entry).zxid), encodeLogRecord(step.entries, this.#committed))
      case 'clear':
        return this.#delete(logKey(0 as Zxid), LOG_END, () => true)
      case 'forget':
        return this.#delete(logKey(0 as Zxid), `${logKey(step.zxid)}~`, () => true)
      case 'chunks':
        for (const [index, bytes] of step.chunks.entries()) {
          this.put(chunkKey(step.zxid, step.serial, index), encodeChunk(bytes))
        }
        return
      case 'sweep': {
        const kept = chunkPrefix(step.zxid, step.serial)
        return this.#delete(SNAPSHOTS.gte, SNAPSHOTS.lt, (key) => !key.startsWith(kept))
      }
      case 'cut':
        if (step.split !== null) await this.#shorten(step.split, step.zxid)
        return this.#delete(logKey((step.zxid + 1) as Zxid), LOG_END, () => true)
    }
  }

  /**
   * Writes the batch. With `sync`, it is on disk when this resolves; otherwise it may still be in
   * the operating system's cache.
   */
  async write(sync: boolean): Promise<void> {
    if (this.#changes.size === 0) return
    const batch = this.#db.batch()
    for (const [key, value] of this.#changes) {
      if (value === null) batch.del(key)
      else batch.put(key, value)
    }
    await batch.write({ sync })
  }

  /** Truncates the log record that starts at `first`, keeping only its entries up to `zxid`. */
  async #shorten(first: Zxid, zxid: Zxid): Promise<void> {
    const key = logKey(first)
    const bytes = this.#changes.get(key) ?? (await this.#db.get(key))
    if (bytes === undefined) throw storageFailed(`the record ${key} is missing`)
    const kept = decodeLogRecord(key, bytes).entries.filter((entry) => entry.zxid <= zxid)
    this.put(key, encodeLogRecord(kept, this.#committed))
  }

  /** Deletes the keys from `gte` up to, but not including, `lt` for which `goes` is true. */
  async #delete(gte: string, lt: string, goes: (key: string) => boolean): Promise<void> {
    for (const key of this.#changes.keys()) if (key >= gte && key < lt && goes(key)) this.#changes.set(key, null)
    for await (const key of this.#db.keys({ gte, lt })) if (goes(key)) this.#changes.set(key, null)
  }
}
