import { equalBytes } from '../base/bytes.ts'
import { hasCode } from '../base/errors.ts'
import { abortError } from '../client/abort.ts'
import type { Clock } from '../client/clock.ts'
import { WakeSignal } from '../recipes/wake-signal.ts'
import type { FileLink } from './file-link.ts'
import type { FileKey } from './messages.ts'
import { MissingPieces } from './missing-pieces.ts'
import { base64Url, DIGEST_BYTES, type Hash, pieceCount, pieceSpan, release } from './pieces.ts'
import type { Draft, FileStore } from './store.ts'

type Bytes = Uint8Array<ArrayBuffer>

export interface TransferParts {
  readonly store: FileStore
  readonly hash: Hash
  readonly clock: Clock
  /** The links to browsers that may have the file, the best first. */
  readonly sources: () => readonly FileLink[]
  readonly signal: AbortSignal
  /** Called with the number of bytes that are stored. */
  readonly onProgress: (bytes: number) => void
  /** For two seconds no browser that has the file could be reached. */
  readonly onWaiting: () => void
}

/** Sources that send pieces at the same time. */
const SOURCES_MAX = 3
/**
 * Pieces that are requested from one source at the same time. While one is stored, the next is on
 * its way.
 */
const PIECES_MAX = 3
/**
 * For how long a source is not asked again after a failure, or when no piece was left for it, in
 * milliseconds. Also how often new sources are looked for.
 */
const REST = 1000
/** The same for a source that does not have the file. */
const REST_WITHOUT_FILE = 3000
/** `onWaiting` is called after this many milliseconds without a source. */
const WAITS_AFTER = 2000

/**
 * Fetches a file into the store, from several sources at once. Each piece is checked before it is
 * stored. Only PIECES_MAX are requested from a source at a time, and the next when one is stored,
 * so that no source can send more than this browser can store. Sources may come and go. Resolves
 * when the file is complete. Rejects when `signal` aborts, and with QuotaExceeded and
 * StorageFailed.
 */
export async function fetchFile(file: FileKey, parts: TransferParts): Promise<void> {
  const { signal, clock } = parts
  const changed = new WakeSignal()
  const wake = (): void => changed.wake()
  const transfer = new Transfer(file, parts, wake)
  signal.addEventListener('abort', wake)
  try {
    while (!transfer.isWhole()) {
      if (signal.aborted) throw abortError(signal)
      transfer.askMore()
      const stop = clock.after(REST, wake)
      await changed.wait()
      stop()
    }
    await transfer.finish()
  } finally {
    signal.removeEventListener('abort', wake)
    await transfer.close()
  }
}

class Transfer {
  readonly #file: FileKey
  readonly #parts: TransferParts
  readonly #wake: () => void
  readonly #asked = new Set<FileLink>()
  /** The sources that have sent the right list of digests. */
  readonly #haveFile = new WeakSet<FileLink>()
  /** Until when each source is left alone. */
  readonly #rests = new WeakMap<FileLink, number>()
  #begun: Promise<{ readonly draft: Draft; readonly missing: MissingPieces }> | null = null
  #digests: Bytes = new Uint8Array(0)
  #missing: MissingPieces | null = null
  #stored = 0
  #idleSince: number | null = null
  #over = false
  /** An error of this browser's store. It ends the transfer. */
  #failure: { readonly error: unknown } | null = null

  constructor(file: FileKey, parts: TransferParts, wake: () => void) {
    this.#file = file
    this.#parts = parts
    this.#wake = wake
  }

  /** Throws the error of this browser's store, if there is one. */
  isWhole(): boolean {
    if (this.#failure !== null) throw this.#failure.error
    return this.#missing?.isEmpty === true
  }

  askMore(): void {
    const { sources, clock } = this.#parts
    const now = clock.now()
    for (const link of sources()) {
      if (this.#asked.size >= SOURCES_MAX) break
      if (this.#asked.has(link) || (this.#rests.get(link) ?? 0) > now) continue
      this.#asked.add(link)
      void this.#pull(link).then((rest) => {
        this.#rests.set(link, clock.now() + rest)
        this.#asked.delete(link)
        this.#wake()
      })
    }
    if (this.#asked.size > 0) this.#idleSince = null
    else if (this.#idleSince === null) this.#idleSince = now
    else if (now - this.#idleSince >= WAITS_AFTER) {
      // Reported once, until there is a source again.
      this.#idleSince = Number.POSITIVE_INFINITY
      this.#parts.onWaiting()
    }
  }

  async finish(): Promise<void> {
    await (await this.#begun)?.draft.finish(this.#digests)
  }

  async close(): Promise<void> {
    this.#over = true
    const begun = await this.#begun?.catch(() => null)
    await begun?.draft.close()
  }

  /**
   * Gets as many pieces as this source sends. Returns for how many milliseconds the source is to be
   * left alone then.
   */
  async #pull(link: FileLink): Promise<number> {
    const { id, digest } = this.#file
    try {
      if (!this.#haveFile.has(link)) {
        const list = await link.ask({ kind: 'list', id })
        if (base64Url(await this.#parts.hash(list)) !== digest) {
          link.blame('the digests of a file are wrong')
          return REST
        }
        this.#haveFile.add(link)
        this.#digests = list
      }
      const { draft, missing } = await this.#begin()
      const loops = Array.from({ length: PIECES_MAX }, () => this.#pullPieces(link, draft, missing))
      const failed = (await Promise.allSettled(loops)).find((loop) => loop.status === 'rejected')
      if (failed !== undefined) throw failed.reason
      return REST
    } catch (error) {
      if (!hasCode(error, 'NoNode')) return REST
      this.#haveFile.delete(link)
      return REST_WITHOUT_FILE
    }
  }

  async #pullPieces(link: FileLink, draft: Draft, missing: MissingPieces): Promise<void> {
    const { id, size } = this.#file
    for (;;) {
      const index = this.#over ? null : missing.next()
      if (index === null) return
      let isStored = false
      try {
        const bytes = await link.ask({ kind: 'piece', id, index })
        const [from, to] = pieceSpan(size, index)
        if (bytes.length !== to - from || !(await this.#isPiece(index, bytes)))
          return link.blame('a piece of a file does not have its digest')
        if (this.#over) return
        await this.#onDisk(() => draft.write(index, bytes))
        isStored = true
        this.#stored += to - from
        release(bytes)
        this.#parts.onProgress(this.#stored)
      } finally {
        if (isStored) missing.stored(index)
        else missing.failed(index)
        if (!isStored || missing.isEmpty) this.#wake()
      }
    }
  }

  /** Reserves the space, and finds out which pieces an earlier transfer has left there. */
  #begin(): Promise<{ readonly draft: Draft; readonly missing: MissingPieces }> {
    this.#begun ??= this.#onDisk(async () => {
      const { id, size } = this.#file
      const draft = await this.#parts.store.draft(id, size)
      const numbers: number[] = []
      for (let i = 0; i < pieceCount(size); i++) {
        const bytes = draft.isNew ? null : await draft.read(i)
        if (bytes !== null && (await this.#isPiece(i, bytes))) this.#stored += bytes.length
        else numbers.push(i)
      }
      this.#missing = new MissingPieces(numbers)
      this.#wake()
      return { draft, missing: this.#missing }
    })
    return this.#begun
  }

  async #isPiece(index: number, bytes: Bytes): Promise<boolean> {
    const expected = this.#digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES)
    return equalBytes(await this.#parts.hash(bytes), expected)
  }

  async #onDisk<T>(act: () => Promise<T>): Promise<T> {
    try {
      return await act()
    } catch (error) {
      this.#failure ??= { error }
      this.#wake()
      throw error
    }
  }
}
