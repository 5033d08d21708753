// The wire format of ZooKeeper's `multi` and `multiRead`: a list of operations, or of their
// results, each after a small header. An operation has the same record as the single ("simple")
// request of its kind.
import type { Stat } from '../base/stat.ts'
import { buffer, int, kinds, text } from './fields.ts'
import { OPCODES } from './opcodes.ts'
import { DecodeError, type Reader } from './reader.ts'
import { statCodec, stringsCodec } from './records.ts'
import { readSimple, type SimpleRecords, type SimpleRequest, simpleKind, writeSimple } from './requests.ts'
import type { Writer } from './writer.ts'

const WRITES = ['create', 'create2', 'createContainer', 'createTTL', 'delete', 'setData', 'check', 'checkZxid'] as const
const READS = ['getData', 'getChildren'] as const

export type MultiOp = SimpleRequest<(typeof WRITES)[number]>
export type MultiReadOp = SimpleRequest<(typeof READS)[number]>

/** ZooKeeper's MultiHeader. It comes before each record and, with `done`, at the end. */
const header = (writer: Writer, type: number, done: boolean, err: number): Writer =>
  writer.int(type).bool(done).int(err)

const finish = (writer: Writer): Writer => header(writer, -1, true, -1)

const readHeader = (reader: Reader): { type: number; done: boolean; err: number } => ({
  type: reader.int(),
  done: reader.bool(),
  err: reader.int(),
})

/** ZooKeeper: MultiOperationRecord. */
export function writeOps(writer: Writer, ops: readonly (MultiOp | MultiReadOp)[]): void {
  for (const op of ops) {
    header(writer, OPCODES[op.kind], false, -1)
    writeSimple(writer, op.kind, op as SimpleRecords[typeof op.kind])
  }
  finish(writer)
}

function readOps<K extends MultiOp['kind'] | MultiReadOp['kind']>(
  reader: Reader,
  kinds: readonly K[],
): SimpleRequest<K>[] {
  const ops: SimpleRequest<K>[] = []
  for (;;) {
    const { type, done } = readHeader(reader)
    if (done) return ops
    const kind = kinds.find((each) => OPCODES[each] === type)
    if (kind === undefined) throw new DecodeError(`no operation ${simpleKind(type) ?? type} here`)
    ops.push(readSimple(reader, kind))
  }
}

export const readMultiOps = (reader: Reader): readonly MultiOp[] => readOps(reader, WRITES)
export const readMultiReadOps = (reader: Reader): readonly MultiReadOp[] => readOps(reader, READS)

/**
 * One result of a `multi` or `multiRead`. If a `multi` fails, all of its results have the kind
 * `error`. Their `err` is 0 for the operations before the one that failed.
 */
export type MultiResult =
  | { readonly kind: 'create'; readonly path: string }
  | { readonly kind: 'create2'; readonly path: string; readonly stat: Stat }
  | { readonly kind: 'delete' }
  | { readonly kind: 'setData'; readonly stat: Stat }
  | { readonly kind: 'check' }
  | { readonly kind: 'getData'; readonly data: Uint8Array | null; readonly stat: Stat }
  | { readonly kind: 'getChildren'; readonly children: readonly string[] }
  /** `err` as in ERROR_CODES. */
  | { readonly kind: 'error'; readonly err: number }

const RESULTS = kinds<MultiResult>({
  create: { path: text },
  create2: { path: text, stat: statCodec },
  delete: {},
  setData: { stat: statCodec },
  check: {},
  getData: { data: buffer, stat: statCodec },
  getChildren: { children: stringsCodec },
  error: { err: int },
})
const RESULT_KINDS = Object.keys(RESULTS) as MultiResult['kind'][]

/** ZooKeeper: MultiResponse. */
export function writeResults(writer: Writer, results: readonly MultiResult[]): void {
  for (const result of results) {
    header(writer, OPCODES[result.kind], false, result.kind === 'error' ? result.err : 0)
    RESULTS[result.kind].write(writer, result)
  }
  finish(writer)
}

export function readResults(reader: Reader): readonly MultiResult[] {
  const results: MultiResult[] = []
  for (;;) {
    const { type, done } = readHeader(reader)
    if (done) return results
    // The results of these two have the layout of `create2`: a path and a stat.
    const isCreate2 = type === OPCODES.createContainer || type === OPCODES.createTTL
    const kind = isCreate2 ? 'create2' : RESULT_KINDS.find((each) => OPCODES[each] === type)
    if (kind === undefined) throw new DecodeError(`no result of type ${type}`)
    results.push(RESULTS[kind].read(reader))
  }
}
