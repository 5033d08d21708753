import { hasCode, KeeperError } from '../../base/errors.ts'
import { LIMITS } from '../../base/limits.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Clock } from '../../client/clock.ts'
import type { Copy, CopyOptions, FileKeeper, FileRef, OpenOptions, StoredRef, StoreOptions } from '../../files/api.ts'
import { filesBehind } from '../../files/port.ts'
import { BlobChannel, unreadable } from './blob-channel.ts'

/** How long a member may take to load its code for files and answer, in milliseconds. */
const ANSWER_MAX = 5000

const NO_ANSWER = 'The page that serves this one could not load its code for files: reload that page.'

/**
 * The files of a page without a replica. The member that serves it holds them, and so do others.
 */
export class ThinClientFiles implements FileKeeper {
  readonly #clock: Clock
  /** The files of the member that is connected now, or of the next one. */
  #present: Promise<FileKeeper>
  #connected: (files: Promise<FileKeeper>) => void = () => undefined
  /** The channel to the member that was connected last. */
  #blobs: BlobChannel | null = null

  constructor(clock: Clock) {
    this.#clock = clock
    this.#present = this.#next()
  }

  async store(content: Blob, id: string, options: StoreOptions = {}): Promise<StoredRef> {
    const { size } = content
    if (size > LIMITS.fileBytesMax)
      throw new KeeperError('TooLarge', `a file may have 1 GiB, and this has ${size} bytes`)
    return this.#ask((files) => files.store(content, id, options), options.signal)
  }

  async copy(ref: FileRef, options: CopyOptions = {}): Promise<Copy | null> {
    try {
      return await this.#ask((files) => files.copy(ref, options), options.signal)
    } catch (error) {
      // A member of the previous release has taken over, and does not have the file.
      throw hasCode(error, 'StorageFailed') ? new KeeperError('NoNode', error.message) : error
    }
  }

  drop(id: string): Promise<void> {
    return this.#ask((files) => files.drop(id), undefined)
  }

  has(ref: FileRef): Promise<boolean> {
    // A member of the previous release does not know this call.
    return this.#ask((files) => files.has(ref), undefined).catch(() => false)
  }

  open(ref: FileRef, options: OpenOptions = {}): Promise<File> {
    return this.#ask((files) => files.open(ref, options), options.signal)
  }

  /** Asks the present member, and if that is gone, the next one. */
  async #ask<T>(act: (files: FileKeeper) => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    for (;;) {
      try {
        return await act(await (signal === undefined ? this.#present : unlessAborted(this.#present, signal)))
      } catch (error) {
        if (!hasCode(error, 'ConnectionLoss')) throw error
      }
    }
  }

  #next(): Promise<FileKeeper> {
    const next = new Promise<FileKeeper>((resolve) => {
      this.#connected = resolve
    })
    next.catch(() => undefined)
    return next
  }

  /** The page is connected to a member. `channel`: the second one of the connection. */
  connected(channel: RTCDataChannel): void {
    // When this page closes a connection itself, its channels need not fire an event.
    this.#blobs?.close()
    // `filesBehind` calls the worker at the other end of a port. In place of one it gets an object
    // that passes the messages over the data channel.
    const port = {
      onmessage: null,
      postMessage: (_: unknown) => undefined,
      close: () => undefined,
    } as unknown as MessagePort
    const receive = (data: unknown): unknown => port.onmessage?.({ data } as MessageEvent)
    const greeted = new Promise<FileKeeper>((resolve, reject) => {
      const cancelTimeout = this.#clock.after(ANSWER_MAX, () => reject(new KeeperError('UpdateNeeded', NO_ANSWER)))
      const blobs = new BlobChannel(channel, {
        received: (message) => {
          if (message.tag > 0) return void receive(message)
          cancelTimeout()
          resolve(files)
        },
        // The hop between this page and the member counts as one half of all bytes.
        arriving: ({ tag }, done, total) =>
          receive({ kind: 'progress', tag, progress: { done: total + done, total: 2 * total } }),
        lost: ({ tag }) => receive(unreadable(tag)),
        closed: () => {
          cancelTimeout()
          this.#present = this.#next()
          const loss = new KeeperError('ConnectionLoss', 'The member that serves this page is gone.')
          files.end(loss)
          reject(loss)
        },
      })
      this.#blobs = blobs
      port.postMessage = (message: { readonly tag: number; readonly call: unknown }) => {
        if (message.call === null) blobs.forget(message.tag)
        blobs.post(message)
      }
      const files = filesBehind(port)
      const greet = (): void => blobs.post({ tag: 0 })
      if (channel.readyState === 'open') greet()
      else channel.addEventListener('open', greet, { once: true })
    })
    this.#connected(greeted)
  }
}
