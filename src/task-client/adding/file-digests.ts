// Reads the files in a value to compute its full digest (jobs/input-digest.ts).
import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError } from '../../client/abort.ts'
import { scopeOf } from '../../client/scope.ts'
import { limitConcurrency, TWO_LARGE_FILES, weightOf } from '../../files/limit-concurrency.ts'
import { release } from '../../files/pieces.ts'
import { readSlice } from '../../files/read-slice.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import { isBlob } from '../../task-model/values/binary.ts'
import { CopiedInput } from '../../task-model/values/copier.ts'
import { type EncodedItem, encodeItem } from '../../task-model/values/item.ts'
import type { OutgoingValue } from '../../task-model/values/outgoing.ts'
import { fromValue } from '../../task-model/values/value.ts'
import { bytesDigest, digestOfItem, digestOfValue } from '../jobs/input-digest.ts'

/** How many bytes of a file are in memory at a time. */
const SLICE_BYTES: number = 2 * 1024 * 1024

/** Reads a few slices at a time, however many calls of a keeper have files. */
export class FileDigests {
  /** A Blob is immutable, so one that several inputs or calls share is not read again. */
  readonly #known = new WeakMap<Blob, number>()
  readonly #limited = limitConcurrency(TWO_LARGE_FILES)

  /**
   * Resolves with the item's full digest. Rejects with BadArguments if a file cannot be read, and
   * `placeOf` names the file in that error. The item's binary data is read during the call.
   */
  async ofItem(item: EncodedItem, placeOf: (file: Blob) => string, signal?: AbortSignal): Promise<number> {
    const contents = item.members.map(({ content }) =>
      isBlob(content) ? this.#ofFile(content, placeOf, signal) : bytesDigest(content),
    )
    return digestOfItem(item, await Promise.all(contents))
  }

  /**
   * Returns the full digest of an argument, or a promise for it if the value has files. `outgoing`
   * is its serialized form.
   */
  ofArgument(
    argument: string,
    value: unknown,
    outgoing: OutgoingValue,
    signal: AbortSignal | undefined,
  ): number | Promise<number> {
    if (outgoing.files.length === 0) return digestOfValue(fromValue(outgoing.value()))
    const item = encodeItem(argument, value instanceof CopiedInput ? value.copy : value, false)
    const placeOf = (file: Blob): string => outgoing.files.find(({ content }) => content === file)?.place ?? argument
    const digest = this.ofItem(item, placeOf, signal)
    // The call may fail for another reason before it awaits the digest.
    digest.catch(swallow())
    return digest
  }

  async #ofFile(file: Blob, placeOf: (file: Blob) => string, signal: AbortSignal | undefined): Promise<number> {
    const read = async (): Promise<number> => {
      let digest = this.#known.get(file)
      if (digest !== undefined) return digest
      digest = file.size
      // A folder may report the size 0, so an empty file is read too.
      for (let from = 0; from === 0 || from < file.size; from += SLICE_BYTES) {
        if (signal?.aborted) throw abortError(signal)
        const bytes = await readSlice(file, from, Math.min(file.size, from + SLICE_BYTES))
        digest = bytesDigest(bytes, digest)
        release(bytes)
      }
      this.#known.set(file, digest)
      return digest
    }
    try {
      return await this.#limited(read, weightOf(file.size))
    } catch (cause) {
      if (!hasCode(cause, 'BadArguments')) throw cause
      const place = placeOf(file)
      throw new KeeperError(cause.code, `${place}: ${cause.message}`, { path: place.split(/[.[]/, 1)[0], cause })
    }
  }
}

const createDigests = (): FileDigests => new FileDigests()

export const fileDigestsOf = ({ client }: QueueContext): FileDigests => scopeOf(client).keeper.part(createDigests)
