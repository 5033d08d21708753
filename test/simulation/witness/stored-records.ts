import { concat, equalBytes, fromUtf8 } from '../../../src/base/bytes.ts'
import { TAG_BYTES } from '../../../src/base/server-log-protocol.ts'
import { NONCE_BYTES } from '../../../src/member/server-log/blocks.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { blockKey, footprint, type StoredLog, snapshotKey } from '../../../src/server/log/stored-log.ts'
import { Violation } from '../violation.ts'
import type { Keys } from './log-disk.ts'

export const TOPIC = 't'.repeat(32)
export const MARK = 'e'.repeat(32)
const ID = `${TOPIC}/${MARK}`

/** A server's disk at one moment, and the whole records of its log. */
export interface KeptState {
  readonly keys: Keys
  readonly head: StoredLog | null
  readonly records: readonly ServerLogRecord[]
  /** The number of the next block. */
  readonly last: number
}

export const NOTHING: KeptState = { keys: new Map(), head: null, records: [], last: 0 }

/** The blocks of each record, and each record by its last block. So states share their records. */
export const blocksOf = new WeakMap<ServerLogRecord, readonly Uint8Array[]>()
const recordOf = new WeakMap<Uint8Array, ServerLogRecord>()

const FLAGS_AT = TAG_BYTES + NONCE_BYTES

/** Reads a log that the checksum cipher has sealed, without the page's code. Throws for W10. */
export function stateOf(keys: Keys): KeptState {
  const stored = keys.get(`log/${ID}`)
  const head = stored === undefined ? null : (JSON.parse(fromUtf8(stored)) as StoredLog)
  let bytes = 0
  for (const [key, { length }] of keys) if (key.startsWith('block/') || key.startsWith('snapshot/')) bytes += length
  if (bytes !== (head === null ? 0 : footprint(head)))
    throw new Violation('W10', `the disk has ${bytes} bytes of blocks, and the head says ${JSON.stringify(head)}`)
  if (head === null) return { ...NOTHING, keys }
  const { first, boundary = first, next } = head
  const records: ServerLogRecord[] = []
  let blocks: Uint8Array[] = []
  for (let number = first; number < next; number++) {
    const block = keys.get(number < boundary ? snapshotKey(ID, boundary, number) : blockKey(ID, number))
    if (block === undefined) throw new Violation('W10', `block ${number} is missing in ${JSON.stringify(head)}`)
    const flags = block[FLAGS_AT] as number
    if ((flags & 1) !== 0) blocks = []
    blocks.push(block)
    if ((flags & 2) !== 0) records.push(recordOf.get(block) ?? decode(blocks, (flags & 4) !== 0))
  }
  return { keys, head, records, last: next }
}

function decode(blocks: readonly Uint8Array[], snapshot: boolean): ServerLogRecord {
  let end = ''
  const content = blocks.map((block, at) => {
    const before = blocks[at - 1]?.subarray(-TAG_BYTES)
    if (before !== undefined && !equalBytes(before, block.subarray(0, TAG_BYTES)))
      throw new Violation('W10', 'a record has blocks of two writers')
    const contentAt = FLAGS_AT + 3 + (block[FLAGS_AT + 1] as number) * 256 + (block[FLAGS_AT + 2] as number)
    end = fromUtf8(block.subarray(FLAGS_AT + 3, contentAt))
    return block.subarray(contentAt, -TAG_BYTES)
  })
  const record = { snapshot, end, content: [concat(content)] }
  recordOf.set(blocks.at(-1) as Uint8Array, record)
  blocksOf.set(record, [...blocks])
  return record
}
