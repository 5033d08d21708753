// Transfers all files of one input or result together, with a combined progress. The storage of
// single files is in src/files.
//
// A `Value` is an encoded input or result. One with files consists of *parts* (the metadata of each
// file) and a text with placeholders for them. A file's `place` is its path in the value, such as
// `input.photo`, and `as` is its original type. Large binary data is sent as a file, too.

import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError } from '../../client/abort.ts'
import { scopeOf } from '../../client/scope.ts'
import type { FileKeeper, FileProgress, KeepOptions, OpenOptions } from '../../files/api.ts'
import type { QueueContext } from '../queue-context.ts'
import { StopSignal } from '../stop-signal.ts'
import { isBlob } from './binary.ts'
import { type FilePart, fileName, readPart, restoreFile } from './file-part.ts'
import { isFileKind } from './item.ts'
import { type UnstoredFile, withFiles } from './outgoing.ts'
import { Pack } from './pack.ts'
import { fromValue, hasFiles, splitFiles, type Value } from './value.ts'

export interface TransferOptions {
  readonly signal?: AbortSignal | undefined
  /** Called with the combined progress of all files of the value, in bytes. */
  readonly onProgress?: ((progress: FileProgress) => void) | undefined
}

/** Returns the page's file store. Throws Unsupported or TooLarge if the page has none. */
export const storeFor = (context: QueueContext, [first]: readonly UnstoredFile[]): FileKeeper =>
  context.files ?? refuseToStore(first as UnstoredFile)

/**
 * Runs the steps of an upload (store locally, copy to a second browser) for all files of a value,
 * and reports their progress as one transfer.
 */
export class FileSteps {
  readonly #files: readonly UnstoredFile[]
  readonly #progressOf: ReturnType<typeof totalProgress>

  constructor(files: readonly UnstoredFile[], onProgress?: TransferOptions['onProgress']) {
    this.#files = files
    this.#progressOf = totalProgress(
      files.map(({ content }) => content.size),
      onProgress,
    )
  }

  /**
   * Runs `step` for all files concurrently. Rejects with the first error, prefixed with the file's
   * path in the value.
   */
  each<R>(
    signal: AbortSignal | undefined,
    step: (at: number, options: Required<KeepOptions>) => Promise<R>,
  ): Promise<readonly R[]> {
    return mapConcurrently(this.#files, signal, async ({ place }, at, stop) => {
      try {
        return await step(at, { signal: stop, onProgress: this.#progressOf(at) })
      } catch (error) {
        if (!(error instanceof KeeperError)) throw error
        const [argument] = place.split(/[.[]/, 1)
        throw new KeeperError(error.code, `${place}: ${error.message}`, { path: argument, cause: error })
      }
    })
  }

  /** Reports that all bytes are stored. */
  finish(): void {
    for (const at of this.#files.keys()) this.#progressOf(at)(ALL)
  }
}

function refuseToStore({ place, as, content }: UnstoredFile): never {
  const why =
    'this keeper is a client of ZooKeeper servers, which hold no files: pass a URL from which the task can fetch it'
  const [argument] = place.split(/[.[]/, 1)
  if (isFileKind(as)) {
    throw new KeeperError('Unsupported', `${place} is a ${as}, and ${why}`, { path: argument })
  }
  throw new KeeperError('TooLarge', `${place} has ${content.size} bytes, and ${why}`, { path: argument })
}

/** Returns the metadata of the files in a value. */
export const partsOf = (value: Value): readonly FilePart[] => splitFiles(value).parts.map(readPart)

/** The packs of inputs that a keeper has read last, by file id. The parts of a batch all need one. */
const recentPacks = (): Map<string, Pack> => new Map()
const PACKS_KEPT = 3

interface FetchOptions extends TransferOptions, Pick<OpenOptions, 'isShared'> {
  /** Called with the files that no open browser has, whenever that list changes. */
  readonly onWaiting?: (files: readonly FilePart[]) => void
}

/**
 * Fetches the files of a value, and returns the decoded value. It waits as long as no open browser
 * has one of the files. If the signal ends that wait, the error names the missing file.
 */
export async function fetchValue(context: QueueContext, value: Value, options: FetchOptions = {}): Promise<unknown> {
  if (!hasFiles(value)) return fromValue(value)
  const { signal, onProgress, onWaiting, isShared } = options
  const parts = partsOf(value)
  const keeper = context.files ?? refuseToFetch()
  const packs = scopeOf(context.client).keeper.part(recentPacks)
  const missing = new Set<FilePart>()
  const progressOf = totalProgress(
    parts.map(({ size }) => size),
    onProgress,
  )
  // Fetches one file, tracks whether it is missing, and converts it back to its original type.
  const open = async (part: FilePart, at: number, stop: AbortSignal): Promise<unknown> => {
    const cached = packs.get(part.id)
    if (cached !== undefined) return cached
    const report = progressOf(at)
    const terms: OpenOptions = {
      signal: stop,
      isShared,
      onProgress: (progress) => {
        if (missing.delete(part)) onWaiting?.([...missing])
        report(progress)
      },
      onWaiting: () => {
        missing.add(part)
        onWaiting?.([...missing])
      },
    }
    const read = async (): Promise<unknown> => {
      const content = await (keeper.read?.(part, terms) ?? keeper.open(part, terms))
      if (missing.delete(part)) onWaiting?.([...missing])
      report(ALL)
      return restoreFile(part, content, part.type)
    }
    let restored = await read()
    // WebKit omits the pieces that have died with its network process. The stored file is intact.
    if (isBlob(restored) && restored.size < part.size) restored = await read()
    if (restored instanceof Pack) packs.set(part.id, restored)
    for (const oldest of packs.keys()) if (packs.size > PACKS_KEPT) packs.delete(oldest)
    return restored
  }
  try {
    return withFiles(splitFiles(value).text, await mapConcurrently(parts, signal, open))
  } catch (error) {
    const [file] = missing
    if (file === undefined || !hasCode(error, 'Timeout', 'Aborted')) throw error
    throw new KeeperError(error.code, missingFileMessage(file), { cause: error.cause })
  }
}

export const missingFileMessage = (file: FilePart): string =>
  `no browser that has ${fileName(file)} can be reached${file.device === undefined ? '' : `: it is on ${file.device}`}`

function refuseToFetch(): never {
  const why =
    'this value has files, and this keeper is a client of ZooKeeper servers: read it on a page of the ensemble'
  throw new KeeperError('Unsupported', why)
}

/** Runs `act` for all items concurrently. The first failure aborts the others. */
async function mapConcurrently<T, R>(
  all: readonly T[],
  signal: AbortSignal | undefined,
  act: (one: T, at: number, stop: AbortSignal) => Promise<R>,
): Promise<readonly R[]> {
  if (signal?.aborted) throw abortError(signal)
  const stop = new StopSignal(signal)
  const failures: unknown[] = []
  const results: R[] = []
  const each = async (one: T, at: number): Promise<void> => {
    try {
      results[at] = await act(one, at, stop.signal)
    } catch (error) {
      failures.push(error)
      stop.abort()
    }
  }
  await Promise.all(all.map(each))
  if (failures.length === 0) return results
  throw signal?.aborted ? abortError(signal) : failures[0]
}

/** The progress of a finished transfer. */
const ALL: FileProgress = { done: 1, total: 1 }

/**
 * Combines the progress of several transfers into one that never decreases. `sizes` has their sizes
 * in bytes. Returns a function that makes the progress callback for the transfer at an index.
 */
function totalProgress(
  sizes: readonly number[],
  onProgress: TransferOptions['onProgress'],
): (at: number) => (progress: FileProgress) => void {
  const total = sizes.reduce((sum, size) => sum + size, 0)
  // The finished fraction of each transfer.
  const parts = sizes.map(() => 0)
  return (at) => (progress) => {
    const part = progress.total === 0 ? 1 : progress.done / progress.total
    if (onProgress === undefined || part <= (parts[at] as number)) return
    parts[at] = part
    const done = sizes.reduce((sum, size, i) => sum + size * (parts[i] as number), 0)
    try {
      onProgress({ done: Math.round(done), total })
    } catch (error) {
      // The application's callback has thrown. Report that as an uncaught error, and continue the
      // transfer.
      queueMicrotask(() => {
        throw error
      })
    }
  }
}
