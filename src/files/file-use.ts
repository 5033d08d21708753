// Garbage collection of files: decides whether a task still refers to a stored file. A file has an
// ephemeral *reservation* node while a page is adding it, and a *record* node once a task uses it.
import { hasCode } from '../base/errors.ts'
import type { ReadOpResult, ZnodeClient } from '../client/api.ts'
import { childrenOf, dataOrNull, deleteNode, type NodeData, readNodes } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { decodeRecord, type FileRecord, recordPath, reservationPath, userOf } from './records.ts'

/** Whether a file that this browser stores is needed. */
export type FileUse =
  /** A page is adding the file, or its record cannot be read. The file must not be touched. */
  | { readonly kind: 'pending' }
  /** A task refers to the file. */
  | { readonly kind: 'used'; readonly record: FileRecord }
  /** No task refers to the file, so it can be removed. */
  | { readonly kind: 'unused' }

/** How many files one `multiRead` covers. */
const BATCH = 500

/**
 * Determines which of these files are still needed, and deletes the records of those that no task
 * refers to. It starts with a `sync`, because a stale tree may lack the reservation of a file that
 * a page is adding, and the file would then seem unused.
 */
export async function findUses(
  client: ZnodeClient,
  ids: readonly string[],
  signal?: AbortSignal,
): Promise<ReadonlyMap<string, FileUse>> {
  const uses = new Map<string, FileUse>()
  if (ids.length === 0) return uses
  await untilAnswered(client, (options) => client.sync('/', options), signal)
  for (let at = 0; at < ids.length; at += BATCH) {
    const some = ids.slice(at, at + BATCH)
    const paths = some.flatMap((id) => [reservationPath(id), recordPath(id)])
    const reads = paths.map((path) => ({ op: 'getData', path }) as const)
    // Both nodes are read atomically, because one transaction may replace the reservation with the
    // record.
    const nodes = await untilAnswered(client, (options) => client.multiRead(reads, options), signal)
    const find = async (id: string, i: number): Promise<void> => {
      uses.set(id, await useOf(client, id, nodes[2 * i], nodes[2 * i + 1], signal))
    }
    await Promise.all(some.map(find))
  }
  return uses
}

async function useOf(
  client: ZnodeClient,
  id: string,
  reservation: ReadOpResult | undefined,
  node: ReadOpResult | undefined,
  signal?: AbortSignal,
): Promise<FileUse> {
  if (!isMissing(reservation)) return { kind: 'pending' }
  if (isMissing(node)) return { kind: 'unused' }
  const record = node?.op === 'getData' ? decodeRecord(node.data) : null
  if (record === null || node?.op !== 'getData') return { kind: 'pending' }
  const path = recordPath(id)
  // The `owner` of a result is the path of its task, and that of an input is the record's own path.
  // Any file can have further users. They come first, because that check removes the obsolete ones.
  const isUsed =
    (node.stat.numChildren > 0 && (await hasUsers(client, id, signal))) ||
    (record.owner !== path && (await isNamed(client, id, record.owner, node.stat.czxid, signal)))
  if (isUsed) return { kind: 'used', record }
  try {
    // Delete the record before the content, so that no task can start to use the file after this.
    await deleteNode(client, path, signal)
    return { kind: 'unused' }
  } catch (error) {
    // Another task has just started to use the file.
    if (hasCode(error, 'NotEmpty')) return { kind: 'pending' }
    throw error
  }
}

/**
 * A shared file's record has one child for each task that uses it. This deletes the children whose
 * tasks no longer refer to the file, and returns true if any are left.
 */
async function hasUsers(client: ZnodeClient, id: string, signal?: AbortSignal): Promise<boolean> {
  const path = recordPath(id)
  const children = await childrenOf(client, path, signal)
  const ended: string[] = []
  const take = (at: number, node: NodeData | null): void => {
    if (!names(node, id)) ended.push(`${path}/${children[at]}`)
  }
  // `userOf` decodes the path of the task from the child's name.
  await readNodes(client, children.map(userOf), take, signal)
  await Promise.all(ended.map((child) => deleteNode(client, child, signal)))
  return ended.length < children.length
}

/**
 * True if the task at `owner` still refers to the file. A task refers to its input's files until it
 * is done, and to its result's files from then on.
 *
 * `since` is the zxid of the transaction that created the file's record, which also wrote the
 * task's znode. If the task's znode has not changed since then, it still refers to the file, and
 * its data need not be read.
 */
async function isNamed(
  client: ZnodeClient,
  id: string,
  owner: string,
  since: number,
  signal?: AbortSignal,
): Promise<boolean> {
  const stat = await untilAnswered(client, (options) => client.exists(owner, options), signal)
  if (stat === null || stat.mzxid === since) return stat !== null
  return names(await untilAnswered(client, (options) => dataOrNull(client, owner, options), signal), id)
}

/** True if the task's znode refers to the file, which is the case if its data contains the id. */
const names = (node: NodeData | null, id: string): boolean => LATIN.decode(node?.data ?? undefined).includes(id)

/** Latin-1 can decode any bytes, and the file ids that are searched for are ASCII. */
const LATIN = new TextDecoder('latin1')

const isMissing = (node: ReadOpResult | undefined): boolean => node?.op === 'error' && node.error === 'NoNode'
