// Encodes and reads the nodes of a job's ledger: see job-ledger.ts. A node's data is a list of
// spans in JSON. The last span is empty, and has the digests as a third element.
import { EMPTY, fromUtf8 } from '../../base/bytes.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { ledgerDeletion } from '../../task-model/job-nodes.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { type Span, union } from './spans.ts'

/** The content of one node. */
export interface Entry {
  readonly spans: readonly Span[]
  /** The sum of a term for each input in `spans` that was readable. STORED(0.6): It has none. */
  readonly digest?: number | undefined
  /** The digest of the job's first input. */
  readonly first?: number | undefined
  /** The items that `digest` leaves out. Their tasks may have been deleted. */
  readonly unreadable?: readonly Span[] | undefined
}

export const encode = ({ spans, ...digests }: Entry): string => JSON.stringify([...spans, [0, 0, digests]])

function decode(data: Uint8Array | null | undefined): Entry {
  const spans = JSON.parse(fromUtf8(data ?? EMPTY) || '[]')
  return { ...spans.at(-1)?.[2], spans: union(spans) }
}

/** Resolves with the content of each node of a job's ledger, by its path. */
export async function readLedger(client: ZnodeClient, paths: QueuePaths, prefix: string): Promise<Map<string, Entry>> {
  const read = async (path: string) => [path, decode((await readNode(client, path))?.data)] as const
  return new Map(await Promise.all((await ledgerDeletion(client, paths, prefix)).map(({ path }) => read(path))))
}

/** Resolves with the items that the ledger of an incomplete job records as stored. */
export const storedSpans = async (client: ZnodeClient, paths: QueuePaths, prefix: string): Promise<readonly Span[]> =>
  union([...(await readLedger(client, paths, prefix)).values()].flatMap(({ spans }) => spans))
