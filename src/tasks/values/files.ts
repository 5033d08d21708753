import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError } from '../../client/abort.ts'
import type { Op } from '../../client/api.ts'
import type { FileProgress, KeptFile } from '../../files/api.ts'
import { settleOutcome } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import { readRecord } from '../records/task-record.ts'
import { durableCopy, type FilePart, fileName, isFileKind, readPart, restoreFile } from './file-part.ts'
import type { OutgoingValue, UnstoredFile } from './outgoing.ts'
import { fromValue, hasFiles, splitFiles, type Value } from './value.ts'
import { fromText } from './value-text.ts'

export interface TransferOptions {
  readonly signal?: AbortSignal | undefined
  /** Called with the bytes of all files of the value together. */
  readonly onProgress?: ((progress: FileProgress) => void) | undefined
}

/** A value whose files are stored in this browser, and in another one if there is one. */
interface StoredValue {
  readonly value: Value
  /** They must be part of the transaction that writes the value into its record. */
  readonly ops: readonly Op[]
  /**
   * To be called after that transaction, whatever its outcome. Deletes the files if the record does
   * not name them.
   */
  settle(): Promise<void>
}

const PLAIN = { ops: [], settle: async (): Promise<void> => undefined }

/**
 * Stores the files of a value for the record at `owner`. Rejects with the first refusal, which says
 * where in the value the file is; what was stored is then deleted in the background.
 */
export async function storeFiles(
  context: QueueContext,
  sent: OutgoingValue,
  owner: string,
  { signal, onProgress }: TransferOptions,
): Promise<StoredValue> {
  const { files } = sent
  const [first] = files
  if (first === undefined) return { value: sent.value(), ...PLAIN }
  const keeper = context.files ?? refuseToStore(first)
  const kept: KeptFile[] = []
  const dropAll = async (): Promise<void> => {
    await Promise.all(kept.map((file) => file.drop()))
  }
  const progressOf = totalProgress(
    files.map(({ content }) => content.size),
    onProgress,
  )
  const keep = async ({ content, place }: UnstoredFile, at: number, stop: AbortSignal): Promise<KeptFile> => {
    try {
      const report = progressOf(at)
      const file = await keeper.keep(content, owner, { signal: stop, onProgress: report })
      kept.push(file)
      report(ALL)
      return file
    } catch (error) {
      if (!(error instanceof KeeperError)) throw error
      const [argument] = place.split(/[.[]/, 1)
      throw new KeeperError(error.code, `${place}: ${error.message}`, { path: argument, cause: error })
    }
  }
  try {
    const refs = (await mapConcurrently(files, signal, keep)).map(({ ref }) => ref)
    return {
      value: sent.value(refs),
      ops: kept.flatMap(({ ops }) => ops),
      settle: async () => {
        if (!(await isNamed(context, owner, (refs[0] as FilePart).id))) await dropAll()
      },
    }
  } catch (error) {
    // Not awaited, so that the caller gets the error at once.
    dropAll().catch(() => undefined)
    throw error
  }
}

/**
 * Does the record name this file? It names all files of a value, or none, so one file is enough to
 * ask for.
 */
async function isNamed({ client }: QueueContext, owner: string, file: string): Promise<boolean> {
  await settleOutcome(client, owner)
  const node = await readNode(client, owner)
  const record = readRecord(node?.data ?? null)
  return record !== null && hasFiles(record.value) && partsOf(record.value).some(({ id }) => id === file)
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

/** The files in a value. */
export const partsOf = (value: Value): readonly FilePart[] => splitFiles(value).parts.map(readPart)

interface FetchOptions extends TransferOptions {
  /** Called with the files that no open browser has; again at each change. */
  readonly onWaiting?: (files: readonly FilePart[]) => void
}

/**
 * Fetches the files of a value, and returns it with them. As long as one of the files is in no open
 * browser, it waits. If the signal ends that, the error says which file was missing.
 */
export async function fetchValue(context: QueueContext, value: Value, options: FetchOptions = {}): Promise<unknown> {
  if (!hasFiles(value)) return fromValue(value)
  const { signal, onProgress, onWaiting } = options
  const parts = partsOf(value)
  const keeper = context.files ?? refuseToFetch()
  const missing = new Set<FilePart>()
  const progressOf = totalProgress(
    parts.map(({ size }) => size),
    onProgress,
  )
  const open = async (part: FilePart, at: number, stop: AbortSignal): Promise<unknown> => {
    const report = progressOf(at)
    const content = await keeper.open(part, {
      signal: stop,
      onProgress: (progress) => {
        if (missing.delete(part)) onWaiting?.([...missing])
        report(progress)
      },
      onWaiting: () => {
        missing.add(part)
        onWaiting?.([...missing])
      },
    })
    if (missing.delete(part)) onWaiting?.([...missing])
    report(ALL)
    // A File or Blob may outlive the stored file, so it gets a copy. Bytes are read into memory
    // anyway.
    return restoreFile(part, isFileKind(part.as) ? await durableCopy(content) : content, part.type)
  }
  try {
    return fromText(splitFiles(value).text, await mapConcurrently(parts, signal, open))
  } catch (error) {
    const [file] = missing
    if (file === undefined || !hasCode(error, 'Timeout', 'Aborted')) throw error
    throw new KeeperError(error.code, missingFileMessage(file), { cause: error.cause })
  }
}

export const missingFileMessage = (file: FilePart): string => `no browser that has ${fileName(file)} can be reached`

function refuseToFetch(): never {
  const why =
    'this value has files, and this keeper is a client of ZooKeeper servers: read it on a page of the ensemble'
  throw new KeeperError('Unsupported', why)
}

/** Does the same for all items at once. The first failure ends the others. */
async function mapConcurrently<T, R>(
  all: readonly T[],
  signal: AbortSignal | undefined,
  act: (one: T, at: number, stop: AbortSignal) => Promise<R>,
): Promise<readonly R[]> {
  if (signal?.aborted) throw abortError(signal)
  const stop = new AbortController()
  const either = signal === undefined ? stop.signal : AbortSignal.any([signal, stop.signal])
  const failures: unknown[] = []
  const results: R[] = []
  const each = async (one: T, at: number): Promise<void> => {
    try {
      results[at] = await act(one, at, either)
    } catch (error) {
      failures.push(error)
      stop.abort()
    }
  }
  await Promise.all(all.map(each))
  if (failures.length === 0) return results
  throw signal?.aborted ? abortError(signal) : failures[0]
}

const ALL: FileProgress = { done: 1, total: 1 }

/** Reports several transfers as one. `sizes`: their bytes. */
function totalProgress(
  sizes: readonly number[],
  onProgress: TransferOptions['onProgress'],
): (at: number) => (progress: FileProgress) => void {
  const total = sizes.reduce((sum, size) => sum + size, 0)
  const parts = sizes.map(() => 0)
  return (at) => (progress) => {
    const part = progress.total === 0 ? 1 : progress.done / progress.total
    if (onProgress === undefined || part === parts[at]) return
    parts[at] = part
    const done = sizes.reduce((sum, size, i) => sum + size * (parts[i] as number), 0)
    try {
      onProgress({ done: Math.round(done), total })
    } catch (error) {
      // The error is the application's. It is reported as one, and the transfer goes on.
      queueMicrotask(() => {
        throw error
      })
    }
  }
}
