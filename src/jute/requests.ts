// The request records of ZooKeeper's client protocol, and their codecs. A request is *simple* if it
// is a single record, which all but `multi` and `multiRead` are.
import { bigLong, bool, buffer, int, kinds, long, string, text } from './fields.ts'
import { OPCODES } from './opcodes.ts'
import type { Reader } from './reader.ts'
import { type AclRecord, aclCodec, type Codec, stringsCodec } from './records.ts'
import type { Writer } from './writer.ts'

interface Create {
  readonly path: string
  readonly data: Uint8Array | null
  readonly acl: readonly AclRecord[]
  /** One of CREATE_FLAGS. The decoder does not validate it, so it may be any number. */
  readonly flags: number
}
interface PathOnly {
  readonly path: string
}
interface WatchedRead extends PathOnly {
  readonly watch: boolean
}
interface Versioned extends PathOnly {
  readonly version: number
}
interface TypedPath extends PathOnly {
  /** One of WATCHER_TYPES. The decoder does not validate it, so it may be any number. */
  readonly type: number
}
interface SetData extends Versioned {
  readonly data: Uint8Array | null
}
interface SetWatches {
  readonly relativeZxid: number
  readonly dataWatches: readonly string[]
  readonly existWatches: readonly string[]
  readonly childWatches: readonly string[]
}
type Bare = Record<never, never>

/** Operations that a `multi` may hold. */
export interface MultiRecords {
  readonly create: Create
  readonly create2: Create
  readonly createContainer: Create
  /** `ttl` is in milliseconds. The decoder does not check its range. */
  readonly createTTL: Create & { readonly ttl: number }
  readonly delete: Versioned
  readonly setData: SetData
  readonly check: Versioned
  /** Tabkeeper's extension: like `check`, for the zxid of the node's last change. */
  readonly checkZxid: PathOnly & { readonly mzxid: number }
}

/** Operations that a `multiRead` may hold. */
export interface MultiReadRecords {
  readonly getData: WatchedRead
  readonly getChildren: WatchedRead
}

/** For each request type, the record that follows its header. */
export interface SimpleRecords extends MultiRecords, MultiReadRecords {
  readonly exists: WatchedRead
  readonly getACL: PathOnly
  readonly setACL: Versioned & { readonly acl: readonly AclRecord[] }
  readonly sync: PathOnly
  readonly ping: Bare
  readonly getChildren2: WatchedRead
  readonly reconfig: {
    readonly joiningServers: string | null
    readonly leavingServers: string | null
    readonly newMembers: string | null
    readonly curConfigId: bigint
  }
  readonly checkWatches: TypedPath
  readonly removeWatches: TypedPath
  readonly deleteContainer: PathOnly
  readonly auth: { readonly type: number; readonly scheme: string; readonly auth: Uint8Array | null }
  readonly setWatches: SetWatches
  readonly setWatches2: SetWatches & {
    readonly persistentWatches: readonly string[]
    readonly persistentRecursiveWatches: readonly string[]
  }
  readonly sasl: { readonly token: Uint8Array | null }
  readonly getEphemerals: { readonly prefixPath: string }
  readonly getAllChildrenNumber: PathOnly
  /** `mode` is one of ADD_WATCH_MODES. The decoder does not validate it. */
  readonly addWatch: PathOnly & { readonly mode: number }
  readonly whoAmI: Bare
  readonly closeSession: Bare
  /**
   * Tabkeeper's extension: confirms that the client has read the replies up to the request number
   * `repliesRead`, so their stored copies can be dropped. It has no reply.
   */
  readonly acknowledge: { readonly repliesRead: number }
  /**
   * Tabkeeper's extension: like setWatches2, but the replica also replays the events that the
   * watches have missed. The request may be split over several packets; `last` is true in the final
   * one.
   */
  readonly resumeWatches: SimpleRecords['setWatches2'] & { readonly last: boolean }
}

export type SimpleKind = keyof SimpleRecords
export type SimpleRequest<K extends SimpleKind = SimpleKind> = { [P in K]: { readonly kind: P } & SimpleRecords[P] }[K]

/** Some clients send null for an empty text. */
const textOrEmpty: Codec<string> = { write: text.write, read: (reader) => reader.string() ?? '' }
const ttl: Codec<number> = {
  write: (writer, value) => writer.bigLong(BigInt(value)),
  read: (reader) => Number(reader.bigLong()),
}

const pathOnly = { path: text }
const watched = { path: text, watch: bool }
const versioned = { path: text, version: int }
const typedPath = { path: text, type: int }
const create = { path: text, data: buffer, acl: aclCodec, flags: int }
const setWatches = {
  relativeZxid: long,
  dataWatches: stringsCodec,
  existWatches: stringsCodec,
  childWatches: stringsCodec,
}
const setWatches2 = { ...setWatches, persistentWatches: stringsCodec, persistentRecursiveWatches: stringsCodec }

const CODECS = kinds<SimpleRequest>({
  create,
  create2: create,
  createContainer: create,
  createTTL: { ...create, ttl },
  delete: versioned,
  exists: watched,
  getData: watched,
  setData: { path: text, data: buffer, version: int },
  getACL: pathOnly,
  setACL: { path: text, acl: aclCodec, version: int },
  getChildren: watched,
  sync: pathOnly,
  ping: {},
  getChildren2: watched,
  check: versioned,
  checkZxid: { path: text, mzxid: long },
  reconfig: { joiningServers: string, leavingServers: string, newMembers: string, curConfigId: bigLong },
  checkWatches: typedPath,
  removeWatches: typedPath,
  deleteContainer: pathOnly,
  auth: { type: int, scheme: textOrEmpty, auth: buffer },
  setWatches,
  setWatches2,
  sasl: { token: buffer },
  getEphemerals: { prefixPath: textOrEmpty },
  getAllChildrenNumber: pathOnly,
  addWatch: { path: text, mode: int },
  whoAmI: {},
  closeSession: {},
  acknowledge: { repliesRead: int },
  resumeWatches: { ...setWatches2, last: bool },
})

/** Writes the record alone, without a header. */
export function writeSimple<K extends SimpleKind>(writer: Writer, kind: K, request: SimpleRecords[K]): void {
  CODECS[kind].write(writer, request as SimpleRequest)
}

export const readSimple = <K extends SimpleKind>(reader: Reader, kind: K): SimpleRequest<K> =>
  CODECS[kind].read(reader) as SimpleRequest<K>

const KINDS = new Map<number, SimpleKind>((Object.keys(CODECS) as SimpleKind[]).map((kind) => [OPCODES[kind], kind]))

/**
 * The kind that belongs to an opcode. Undefined for `multi` and `multiRead`, which have no plain
 * record, and for unknown opcodes.
 */
export const simpleKind = (type: number): SimpleKind | undefined => KINDS.get(type)
