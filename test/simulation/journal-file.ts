import { END_BYTES } from '../../src/storage/journal.ts'
import type { JournalFile } from '../../src/storage/journal-files.ts'
import type { DiskState } from './disk.ts'
import type { Random } from './random.ts'

/** For each file that was changed since its last flush, what a power cut leaves of it. */
const flushed = new WeakMap<DiskState, Uint8Array>()
/** For each file, where its last record ends. */
const ends = new WeakMap<DiskState, number>()

const spliced = (file: Uint8Array, at: number, bytes: Uint8Array): Uint8Array => {
  const longer = new Uint8Array(Math.max(file.length, at + bytes.length))
  longer.set(file)
  longer.set(bytes, at)
  return longer
}

/**
 * The journal of a replica's process. `fails` returns true if the disk is full, or the browser has
 * taken the file away.
 */
export function journalFile(disk: DiskState, fails: () => boolean, onFlushed: () => void): JournalFile {
  const { incarnation } = disk
  let taken = false
  if (!flushed.has(disk)) flushed.set(disk, disk.file)
  const demand = (): void => {
    taken ||= disk.incarnation !== incarnation || fails()
    if (taken) throw new Error('the file is closed')
  }
  return {
    write(bytes, { at }) {
      demand()
      disk.file = spliced(disk.file, at, bytes)
      ends.set(disk, at + bytes.length - END_BYTES)
      return bytes.length
    },
    flush() {
      demand()
      flushed.set(disk, disk.file)
      onFlushed()
    },
    truncate(length) {
      demand()
      disk.file = disk.file.slice(0, length)
      ends.set(disk, length)
    },
    close() {
      taken = true
    },
  }
}

/** Real sectors are larger, but so are real records. */
const SECTOR_BYTES = 64

/** Returns the flushed file with a random subset of the sectors that were written since. */
function afterPowerCut(durable: Uint8Array, latest: Uint8Array, random: () => Random): Uint8Array {
  if (durable === latest) return durable
  let file = durable
  for (let at = 0; at < latest.length; at += SECTOR_BYTES)
    if (random().is(0.6)) file = spliced(file, at, latest.subarray(at, at + SECTOR_BYTES))
  return file
}

/** Ends the process, perhaps in the middle of a record. A power cut loses what was not flushed. */
export function crashJournal(disk: DiskState, random: () => Random): void {
  if (disk.journal === 0) return
  if (random().is(0.5)) disk.file = afterPowerCut(flushed.get(disk) ?? disk.file, disk.file, random)
  if (random().is(0.5))
    disk.file = spliced(disk.file, ends.get(disk) ?? disk.file.length, random().bytes(random().int(1, 40)))
}
