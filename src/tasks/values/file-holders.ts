import type { ZnodeClient } from '../../client/api.ts'
import { listHolders } from '../../files/holders.ts'
import { decodeRecord, recordPath } from '../../files/records.ts'
import { readNodes } from '../../recipes/nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { FilePart } from './file-part.ts'
import { partsOf } from './files.ts'
import { hasFiles, type Value } from './value.ts'

/**
 * Returns for each file its *holders*: the ids of the browsers that store it, as the file's znode
 * lists them.
 */
export async function holdersOf(
  client: ZnodeClient,
  parts: readonly FilePart[],
): Promise<readonly (readonly string[])[]> {
  const holders: (readonly string[])[] = []
  const nodes = parts.map(({ id }) => recordPath(id))
  await readNodes(client, nodes, (at, node) => {
    holders[at] = decodeRecord(node?.data ?? null)?.holders ?? []
  })
  return holders
}

/** Returns a file of the value that neither this browser nor another open one has, or null. */
export async function unreachableFile({ client, files }: QueueContext, value: Value): Promise<FilePart | null> {
  if (files === undefined || !hasFiles(value)) return null
  const parts = partsOf(value)
  // `present` lists the browsers with a file store that are online now.
  const [holders, present] = await Promise.all([holdersOf(client, parts), listHolders(client)])
  for (const [at, part] of parts.entries()) {
    const isElsewhere = present.some(({ browser }) => browser !== files.browser && holders[at]?.includes(browser))
    if (!isElsewhere && !(await files.has(part))) return part
  }
  return null
}
