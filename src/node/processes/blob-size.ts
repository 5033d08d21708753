// Early releases of Node 26 report the size of a file from `fs.openAsBlob` modulo 2^32
// (nodejs/node#52585). Code that trusts `size` would silently cut a file of 4 GiB or more.
import { randomUUID } from 'node:crypto'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { LIMITS } from '../../base/limits.ts'
import { isBlob } from '../../task-model/values/binary.ts'
import { handlersOf } from '../../task-worker/handlers.ts'
import { replaceIn } from './replace-in.ts'

const MARKER = randomUUID()
/** Node aborts if a slice ends at this position or later. */
const SLICE_END_LIMIT: number = 2 ** 32

/** Creates the error that a file store throws for a file above its limit. */
export const tooLarge = (size: number | string): KeeperError =>
  new KeeperError('TooLarge', `A file may have at most 1 GiB (${LIMITS.fileBytesMax} bytes); this one has ${size}.`, {
    path: 'content',
  })

/**
 * Throws TooLarge if the content is a Blob that has more bytes than it reports. This reads only a
 * few bytes: a marker that is appended to the Blob begins at `size` only if that size is true.
 */
export async function demandTrueSize(content: unknown): Promise<void> {
  if (!isBlob(content) || content.size + MARKER.length >= SLICE_END_LIMIT) return
  // If the Blob is unreadable, the caller's own read reports that.
  const behind = await new Blob([content, MARKER]).slice(content.size).text().catch(swallow(MARKER))
  if (behind !== MARKER) throw tooLarge('4 GiB or more')
}

/** Returns handlers that fail with TooLarge instead of returning such a Blob. */
export function withTrueSizes(handlers: unknown): unknown {
  const checked = [...handlersOf(handlers)].map(([name, handler]) => {
    const check: typeof handler = async (input, context) => {
      const result = await handler(input, context)
      const blobs: Blob[] = []
      replaceIn(result, (one) => void (isBlob(one) && blobs.push(one)))
      for (const blob of blobs) await demandTrueSize(blob)
      return result
    }
    return [name, check] as const
  })
  return new Map(checked)
}
