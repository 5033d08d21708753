import { follows, type Zxid } from '../../../src/base/zxid.ts'
import { checksum } from '../../../src/storage/checksum.ts'
import type { Tail } from '../../../src/storage/journal.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { decodeEntries } from '../../../src/zab/entry-codec.ts'

const HEADER_BYTES = 24

/**
 * `journalTail` of the released build 0.2, whose tabs may open the log of a dead tab of this
 * build. Do not change it.
 */
export function releasedTail(file: Uint8Array | null, generation: number, last: Zxid): Tail {
  const entries: Entry[] = []
  let committed = 0 as Zxid
  const tail = (lost: boolean): Tail => ({ entries, committed, lost })
  if (file === null) return tail(true)
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  let previous = last
  for (let at = 0; at + HEADER_BYTES <= file.length; ) {
    const length = view.getUint32(at)
    const end = at + HEADER_BYTES + length
    if (end > file.length || checksum(file.subarray(at + 8, end)) !== view.getUint32(at + 4)) {
      // A power cut may leave zeros in place of the record.
      return tail(length > 0 && end < file.length)
    }
    if (view.getFloat64(at + 8) !== generation) break
    for (const entry of decodeEntries(file.subarray(at + HEADER_BYTES, end))) {
      if (entry.zxid <= previous) continue
      if (!follows(previous, entry.zxid)) return tail(true)
      entries.push(entry)
      previous = entry.zxid
    }
    committed = Math.max(committed, view.getFloat64(at + 16)) as Zxid
    at = end
  }
  return tail(false)
}
