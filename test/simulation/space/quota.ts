import { KeeperError } from '../../../src/base/errors.ts'
import type { TxnLog } from '../../../src/storage/txn-log.ts'
import { type Entry, entryBytes } from '../../../src/zab/entry.ts'
import { type MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { memoryStore } from '../../unit/files/memory-store.ts'
import type { VirtualTime } from '../../unit/replica/virtual-time.ts'

/** The bytes that every transaction needs, however little it stores. */
const TRANSACTION_BYTES = 500

const ofChunks = (chunks: readonly Uint8Array[]): number => chunks.reduce((sum, { length }) => sum + length, 0)
const ofEntries = (entries: readonly Entry[]): number => entries.reduce((sum, entry) => sum + entryBytes(entry), 0)

/**
 * One browser's quota, which its logs and its files share. As in IndexedDB, what a transaction
 * deletes makes no room for what it writes.
 */
export class Quota {
  bytes: number
  readonly files = memoryStore()
  measurements = 0
  readonly #time: VirtualTime
  /** For each disk, how many of its entries were added up, the last of them, and their bytes. */
  readonly #disks = new Map<MemoryDisk, { count: number; last?: Entry | undefined; bytes: number }>()

  constructor(time: VirtualTime, bytes: number) {
    this.#time = time
    this.bytes = bytes
  }

  get free(): number {
    const files = ofChunks([...this.files.files.values()].map(({ bytes }) => bytes))
    return [...this.#disks.keys()].reduce(
      (free, disk) => free - ofChunks(disk.snapshot) - this.#logBytes(disk),
      this.bytes - files,
    )
  }

  #logBytes(disk: MemoryDisk): number {
    const { entries } = disk
    const known = this.#disks.get(disk)
    const before = known !== undefined && entries[known.count - 1] === known.last ? known : { count: 0, bytes: 0 }
    const bytes = before.bytes + ofEntries(entries.slice(before.count))
    this.#disks.set(disk, { count: entries.length, last: entries.at(-1), bytes })
    return bytes
  }

  /** Answers late and too low, as a browser's measurement may. */
  readonly freeSpace = (wanted: number): Promise<number> => {
    const { free } = this
    this.measurements++
    return new Promise((resolve) => this.#time.after(30, () => resolve(free >= wanted ? free : 0.9 * free)))
  }

  readonly openLog = (disk: MemoryDisk): MemoryTxnLog => {
    this.#disks.set(disk, { count: 0, bytes: 0 })
    const log = new MemoryTxnLog(disk)
    const write = log.write.bind(log)
    const saveSnapshot = log.saveSnapshot.bind(log)
    const limited: Partial<TxnLog> = {
      freeSpace: this.freeSpace,
      write: async (changes, options) => {
        let bytes = TRANSACTION_BYTES
        for (const change of changes) {
          if (change.kind === 'append') bytes += ofEntries(change.entries)
          if (change.kind === 'install') bytes += ofChunks(change.chunks)
        }
        if (bytes > this.free) throw new KeeperError('StorageFailed', 'the quota is exceeded')
        return write(changes, options)
      },
      saveSnapshot: async (zxid, config, chunks, dropUpTo) => {
        const all = [...chunks]
        if (ofChunks(all) > this.free) throw new KeeperError('QuotaExceeded')
        return saveSnapshot(zxid, config, all, dropUpTo)
      },
    }
    return Object.assign(log, limited)
  }
}
