import type { Stat } from '../base/stat.ts'
import { buffer, int, listOf, record, text } from './fields.ts'
import { type MultiResult, readResults, writeResults } from './multi.ts'
import type { Reader } from './reader.ts'
import { type AclRecord, aclCodec, type Codec, statCodec, stringsCodec } from './records.ts'
import type { Writer } from './writer.ts'

interface PathResponse {
  readonly path: string
}
interface StatResponse {
  readonly stat: Stat
}
type Nothing = Record<never, never>

/**
 * For each request kind, the body of a successful reply: the jute record that follows the reply's
 * header.
 */
export interface Responses {
  readonly create: PathResponse
  readonly create2: PathResponse & StatResponse
  readonly createContainer: PathResponse & StatResponse
  readonly createTTL: PathResponse & StatResponse
  readonly delete: Nothing
  readonly exists: StatResponse
  readonly getData: StatResponse & { readonly data: Uint8Array | null }
  readonly setData: StatResponse
  readonly getACL: StatResponse & { readonly acl: readonly AclRecord[] }
  readonly setACL: StatResponse
  readonly getChildren: { readonly children: readonly string[] }
  readonly sync: PathResponse
  readonly ping: Nothing
  readonly getChildren2: StatResponse & { readonly children: readonly string[] }
  readonly check: Nothing
  readonly multi: { readonly results: readonly MultiResult[] }
  /** The new configuration's text, as /zookeeper/config has it. */
  readonly reconfig: StatResponse & { readonly data: Uint8Array | null }
  readonly checkWatches: Nothing
  readonly removeWatches: Nothing
  readonly deleteContainer: Nothing
  readonly multiRead: { readonly results: readonly MultiResult[] }
  readonly auth: Nothing
  readonly setWatches: Nothing
  readonly setWatches2: Nothing
  readonly sasl: { readonly token: Uint8Array | null }
  readonly getEphemerals: { readonly ephemerals: readonly string[] }
  readonly getAllChildrenNumber: { readonly totalNumber: number }
  readonly addWatch: Nothing
  readonly whoAmI: { readonly clientInfo: readonly { readonly authScheme: string; readonly user: string }[] }
  readonly closeSession: Nothing
  readonly resumeWatches: Nothing
}
export type ResponseKind = keyof Responses

const nothing = record<Nothing>({})
const path = record<PathResponse>({ path: text })
const stat = record<StatResponse>({ stat: statCodec })
const pathAndStat = record<PathResponse & StatResponse>({ path: text, stat: statCodec })
const dataAndStat = record<Responses['getData']>({ data: buffer, stat: statCodec })
const results = record<Responses['multi']>({ results: { write: writeResults, read: readResults } })

const CODECS: { readonly [K in ResponseKind]: Codec<Responses[K]> } = {
  create: path,
  create2: pathAndStat,
  createContainer: pathAndStat,
  createTTL: pathAndStat,
  delete: nothing,
  exists: stat,
  getData: dataAndStat,
  setData: stat,
  getACL: record({ acl: aclCodec, stat: statCodec }),
  setACL: stat,
  getChildren: record({ children: stringsCodec }),
  sync: path,
  ping: nothing,
  getChildren2: record({ children: stringsCodec, stat: statCodec }),
  check: nothing,
  multi: results,
  reconfig: dataAndStat,
  checkWatches: nothing,
  removeWatches: nothing,
  deleteContainer: nothing,
  multiRead: results,
  auth: nothing,
  setWatches: nothing,
  setWatches2: nothing,
  sasl: record({ token: buffer }),
  getEphemerals: record({ ephemerals: stringsCodec }),
  getAllChildrenNumber: record({ totalNumber: int }),
  // ZooKeeper's server sends an ErrorResponse record after the header, even if the error is 0.
  addWatch: {
    write: (writer) => writer.int(0),
    read: (reader) => {
      reader.int()
      return {}
    },
  },
  whoAmI: record({ clientInfo: listOf(record({ authScheme: text, user: text }), 8) }),
  closeSession: nothing,
  resumeWatches: nothing,
}

export function writeResponse<K extends ResponseKind>(writer: Writer, kind: K, response: Responses[K]): void {
  CODECS[kind].write(writer, response)
}

export function readResponse<K extends ResponseKind>(reader: Reader, kind: K): Responses[K] {
  return CODECS[kind].read(reader)
}
