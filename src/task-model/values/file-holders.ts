import type { ZnodeClient } from '../../client/api.ts'
import { readNodes } from '../../client/retrying/nodes.ts'
import type { CopyOptions, FileRef } from '../../files/api.ts'
import { listHolders } from '../../files/holders.ts'
import { decodeRecord, recordPath } from '../../files/records.ts'
import { nullOn } from '../null-on.ts'
import type { QueueContext } from '../queue-context.ts'
import type { FilePart } from './file-part.ts'

/**
 * Returns for each file its *holders*: the ids of the browsers that store it, as the file's znode
 * lists them.
 */
export async function holdersOf(
  client: ZnodeClient,
  parts: readonly Pick<FilePart, 'id'>[],
): Promise<readonly (readonly string[])[]> {
  const holders: (readonly string[])[] = []
  const nodes = parts.map(({ id }) => recordPath(id))
  await readNodes(client, nodes, (at, node) => {
    holders[at] = decodeRecord(node?.data ?? null)?.holders ?? []
  })
  return holders
}

/**
 * Returns one of these files that neither this browser nor another open one has, or null. The
 * browsers in `silent` count as closed.
 */
export async function unreachableFile(
  { client, files }: QueueContext,
  parts: readonly FilePart[],
  silent?: ReadonlySet<string>,
): Promise<FilePart | null> {
  if (files === undefined || parts.length === 0) return null
  // `present` lists the browsers with a file store that are online now.
  const [holders, present] = await Promise.all([holdersOf(client, parts), listHolders(client)])
  const others = present.filter(({ browser }) => browser !== files.browser && !silent?.has(browser))
  for (const [at, part] of parts.entries()) {
    const isElsewhere = others.some(({ browser }) => holders[at]?.includes(browser))
    if (!isElsewhere && !(await files.has(part))) return part
  }
  return null
}

/** Resolves when a file in this browser has its spare copy, needs none, or can get none now. */
export async function spareCopy({ files }: QueueContext, file: FileRef, options: CopyOptions): Promise<void> {
  // The file may have been deleted, or a thin client may have another or an older member by now.
  // Maintenance makes the copy if it is still needed.
  await files?.copy(file, options).catch(nullOn('NoNode', 'QuotaExceeded', 'StorageFailed'))
}
