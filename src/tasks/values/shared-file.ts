import { hasCode } from '../../base/errors.ts'
import type { ZnodeClient } from '../../client/api.ts'
import type { Clock } from '../../client/clock.ts'
import type { FileProgress } from '../../files/api.ts'
import { decodeRecord, encodeRecord, recordPath, reservationPath } from '../../files/records.ts'
import { Upload, type UploadParts } from '../../files/upload.ts'
import { dataOrNull, deleteEphemeral } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'

type SharingParts = UploadParts & { readonly clock: Clock }
type ProgressListener = (progress: FileProgress) => void

/** The files of each session's inputs. A Blob never changes, so its identity is enough. */
const known = new WeakMap<ZnodeClient, WeakMap<Blob, SharedFile>>()

/**
 * The stored file of one Blob, for all tasks of this session that have the Blob in their input. It
 * is stored and copied once, and the calls that use it at the same time share each step.
 */
export class SharedFile {
  readonly listeners = new Set<ProgressListener>()
  /** How many calls use it now. */
  users = 0
  /**
   * The milliseconds that the second copy has taken, divided among the calls that waited for it.
   */
  copyTime = 0
  readonly #parts: SharingParts
  readonly #content: Blob
  /** Aborts when no call uses it any more. */
  #unused = new AbortController()
  #storing: Promise<Upload> | null = null
  #copying: Promise<void> | null = null
  #publishing: Promise<void> = Promise.resolve()
  /** How many holders its record has; 0: there is no record yet. */
  #published = 0
  /** `reserved`: no task names it yet. `settled`: one has, and the reservation is deleted. */
  #state: 'reserved' | 'named' | 'settled' = 'reserved'

  private constructor(parts: SharingParts, content: Blob) {
    this.#parts = parts
    this.#content = content
  }

  /** Each call must be followed by one of `release`. */
  static use(parts: SharingParts, content: Blob): SharedFile {
    const files = known.get(parts.client) ?? new WeakMap()
    const file = files.get(content) ?? new SharedFile(parts, content)
    known.set(parts.client, files.set(content, file))
    file.users++
    return file
  }

  /** Resolves when this browser has it. */
  store(): Promise<Upload> {
    this.#storing ??= Upload.store(this.#parts, this.#content, this.#options)
    return this.#storing
  }

  /** Resolves when a second browser has it, or none has answered. */
  copy(prefer: readonly string[]): Promise<void> {
    this.#copying ??= this.store().then(async (upload) => {
      const began = this.#parts.clock.now()
      await upload.copy({ ...this.#options, prefer })
      this.copyTime = upload.holders.length > 1 ? (this.#parts.clock.now() - began) / Math.max(1, this.users) : 0
    })
    return this.#copying
  }

  /** Creates its record, so that tasks can use it, or adds the holder of a new copy to that. */
  publish(): Promise<void> {
    const write = async (): Promise<void> => {
      const upload = await this.store()
      const { length } = upload.holders
      if (length > this.#published) await writeRecord(this.#parts.client, upload, this.#published === 0)
      this.#published = length
    }
    this.#publishing = this.#publishing.then(write, write)
    return this.#publishing
  }

  /** A task has become its user. */
  named(): void {
    if (this.#state === 'reserved') this.#state = 'named'
  }

  /** The next call stores the Blob again. To be called if the file has been deleted. */
  forget(): void {
    const files = known.get(this.#parts.client)
    if (files?.get(this.#content) === this) files.delete(this.#content)
  }

  release(): void {
    if (--this.users > 0) return
    this.#unused.abort()
    this.#unused = new AbortController()
    this.#copying = null
    const state = this.#state
    if (state === 'settled') return
    if (state === 'reserved') this.forget()
    else this.#state = 'settled'
    const end = (upload: Upload): Promise<void> =>
      state === 'reserved' ? upload.drop() : deleteEphemeral(this.#parts.client, reservationPath(upload.ref.id))
    // If this fails, the reservation ends with the session.
    this.#storing?.then(end).catch(() => undefined)
  }

  get #options(): { readonly signal: AbortSignal; readonly onProgress: ProgressListener } {
    const onProgress: ProgressListener = (progress) => {
      for (const listener of this.listeners) listener(progress)
    }
    return { signal: this.#unused.signal, onProgress }
  }
}

/** Idempotent. If the record is gone, the next task that uses the file finds that out. */
async function writeRecord(client: ZnodeClient, upload: Upload, isNew: boolean): Promise<void> {
  const path = recordPath(upload.ref.id)
  const create = (): Promise<unknown> => client.create(path, upload.record(path))
  // The maintenance may have added a holder, too.
  const update = async (): Promise<void> => {
    const node = await dataOrNull(client, path)
    const record = decodeRecord(node?.data ?? null)
    if (node === null || record === null) return
    const holders = [...new Set([...record.holders, ...upload.holders])]
    await client.setData(path, encodeRecord({ ...record, holders }), { version: node.stat.version })
  }
  try {
    await untilAnswered(client, isNew ? create : update)
  } catch (error) {
    if (hasCode(error, 'BadVersion')) return writeRecord(client, upload, false)
    if (!hasCode(error, isNew ? 'NodeExists' : 'NoNode')) throw error
  }
}
