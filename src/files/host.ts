import { hasCode, KeeperError } from '../base/errors.ts'
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { abortError } from '../client/abort.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import { nonce, type Random } from '../recipes/context.ts'
import { sleep } from '../recipes/deadline.ts'
import { deleteNode, ensureNode } from '../recipes/nodes.ts'
import { untilAnswered } from '../recipes/retry.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import type { FileKeeper, FileRef, KeepOptions, KeptFile, OpenOptions } from './api.ts'
import { checkRoom, copyElsewhere, otherHolders } from './copies.ts'
import { copyIntoStore, nameOf } from './copy-into-store.ts'
import type { FileLink, FilePeer } from './file-link.ts'
import { FileLinks, type FileLinksParts } from './file-links.ts'
import { listHolders } from './holders.ts'
import { limitConcurrency } from './limit-concurrency.ts'
import { maintainFiles, removeUnused } from './maintenance.ts'
import type { FileKey, Request } from './messages.ts'
import { base64Url, type Hash } from './pieces.ts'
import { decodeRecord, encodeRecord, FILES, recordPath, reservationPath } from './records.ts'
import type { FileStore, StoredFile } from './store.ts'
import { fetchFile } from './transfer.ts'
import { WritePauses } from './write-pauses.ts'

type Bytes = Uint8Array<ArrayBuffer>

/** Runs `act` while no other thread of this browser runs anything under the same name. */
export type Exclusive = <T>(name: string, signal: AbortSignal, act: () => Promise<T>) => Promise<T>

export interface HostParts extends Pick<FileLinksParts, 'blame' | 'need'> {
  readonly store: () => Promise<FileStore>
  /**
   * The id of this browser. Copies are counted by browser, because all tabs of one may fail at
   * once.
   */
  readonly browser: string
  readonly replica: ReplicaId
  /** This is a gateway, and not a page. */
  readonly lasting: boolean
  /** Opens a new session with the ensemble. */
  readonly session: () => ZnodeClient
  /** The zxid of the last transaction that the replica has applied. */
  readonly applied: () => number
  readonly exclusive: Exclusive
  readonly hash: Hash
  readonly clock: Clock
  readonly random: Random
}

/** Files that one page adds at the same time. */
const STORE_CONCURRENCY = 2
/** How many files that other browsers fetch are remembered, so that each piece needs no search. */
const SERVED_MAX = 2
/**
 * How long the ensemble's first file waits, in milliseconds, for other browsers to announce that
 * they keep files. They do so only once there are files.
 */
const FIRST_WAIT = 1500
/** How often a browser that copies a file for another one reports progress, in milliseconds. */
const PROGRESS_EVERY = 1000
/** How often the holders of a file are looked up while it is fetched, in milliseconds. */
const SEEK_EVERY = 5000

/**
 * Serves the files of one browser in the worker of one of its replicas. All workers of a browser
 * share the store. Each has a session of its own, which begins when it is first needed: to add,
 * fetch or maintain files.
 */
export class FileHost implements FileKeeper {
  readonly #parts: HostParts
  readonly #pauses: WritePauses
  readonly #links: FileLinks
  readonly #over = new AbortController()
  readonly #limited = limitConcurrency(STORE_CONCURRENCY)
  /** The files that other browsers have fetched pieces of last. */
  readonly #served = new Map<string, StoredFile>()
  #client: ZnodeClient | null = null
  #store: Promise<FileStore> | null = null
  #maintains = false

  constructor(parts: HostParts) {
    this.#parts = parts
    this.#pauses = new WritePauses(parts.applied, parts.clock)
    this.#links = new FileLinks({
      ...parts,
      answer: (ask, from, onProgress) => this.#answer(ask, from, onProgress),
      isWriting: () => this.#pauses.isWriting(),
    })
  }

  /** A channel has opened to a member of another browser that keeps files, too. */
  linkOpened(link: ByteChannel, peer: FilePeer): void {
    this.#links.opened(link, peer)
  }

  keep(content: Blob, owner: string, options: KeepOptions = {}): Promise<KeptFile> {
    return this.#limited(() => this.#keep(content, owner, options))
  }

  async #keep(content: Blob, owner: string, options: KeepOptions): Promise<KeptFile> {
    const { size, type } = content
    if (size > LIMITS.fileBytesMax) throw new KeeperError('TooLarge', tooLarge(size), { path: 'content' })
    const { hash, random, browser, clock } = this.#parts
    const signal = this.#until(options.signal)
    const client = this.#session()
    const id = nonce(random)
    const isFirst = await reserve(client, id, signal)
    try {
      const to = { client, links: this.#links, clock, signal }
      const others = await otherHolders(to, [browser])
      checkRoom(others, size)
      const announced = isFirst && others.length === 0 ? sleep(clock, FIRST_WAIT, signal) : null
      announced?.catch(() => undefined)
      // With another browser, half of the work is done when the file is stored in this one. Another
      // browser may still come, and a copy may begin anew, but the progress never goes back.
      let told = 0
      const tell = (done: number): void => {
        told = Math.max(told, Math.floor(done))
        options.onProgress?.({ done: told, total: size })
      }
      const share = others.length > 0 || isFirst ? 0.5 : 1
      const store = await this.#files()
      const digests = await this.#parts.exclusive(`file ${id}`, signal, () =>
        copyIntoStore(id, content, store, hash, signal, (bytes) => tell(bytes * share), this.#pauses.between(signal)),
      )
      const digest = base64Url(await hash(digests))
      await announced
      const onProgress = (bytes: number): void => tell((size + bytes) / 2)
      const copy = await copyElsewhere({ id, size, digest }, [browser], { ...to, onProgress, soon: true })
      tell(size)
      const record = encodeRecord({ owner, size, digest, holders: copy === null ? [browser] : [browser, copy] })
      return {
        ref: { id, digest, size, type, name: nameOf(content) },
        ops: [
          { op: 'delete', path: reservationPath(id) },
          { op: 'create', path: recordPath(id), data: record },
        ],
        drop: () => this.drop(id),
      }
    } catch (error) {
      await this.drop(id).catch(() => undefined)
      throw error
    }
  }

  async open(ref: FileRef, options: OpenOptions = {}): Promise<File> {
    const signal = this.#until(options.signal)
    const { onProgress, onWaiting = () => undefined } = options
    const stored = await this.#obtain(ref, {
      signal,
      onWaiting,
      onProgress: (done) => onProgress?.({ done, total: ref.size }),
    })
    return new File([await stored.blob()], ref.name ?? '', { type: ref.type })
  }

  /** Frees the space of a file that no task names. Idempotent. */
  async drop(id: string): Promise<void> {
    const client = this.#session()
    await deleteNode(client, reservationPath(id))
    await removeUnused(client, await this.#files(), [id])
  }

  /** How many files this browser stores for all its pages, and their bytes. */
  async held(): Promise<{ readonly files: number; readonly bytes: number }> {
    const files = await (await this.#files()).list()
    return { files: files.length, bytes: files.reduce((sum, { bytes }) => sum + bytes, 0) }
  }

  /**
   * To be called when the ensemble has files. One worker of this browser then announces that it
   * keeps files, removes those that no task names, and replaces lost copies.
   */
  startMaintenance(): void {
    if (this.#maintains) return
    this.#maintains = true
    const { exclusive, clock, browser, replica, lasting } = this.#parts
    const { signal } = this.#over
    const maintain = async (): Promise<void> => {
      const store = await this.#files()
      const client = (): ZnodeClient => this.#session()
      await maintainFiles({ about: { browser, replica, lasting }, store, links: this.#links, clock, client, signal })
    }
    exclusive('files', signal, maintain).catch(() => {
      this.#maintains = false
    })
  }

  close(): void {
    this.#over.abort(new KeeperError('Closed', 'The replica of this page has ended.'))
    this.#links.close()
    this.#client?.close().catch(() => undefined)
  }

  #files(): Promise<FileStore> {
    this.#store ??= this.#parts.store()
    return this.#store
  }

  #session(): ZnodeClient {
    if (this.#over.signal.aborted) throw abortError(this.#over.signal)
    const isOver = this.#client === null || this.#client.state === 'lost' || this.#client.state === 'closed'
    if (isOver) this.#client = this.#parts.session()
    this.startMaintenance()
    return this.#client as ZnodeClient
  }

  #until(signal: AbortSignal | undefined): AbortSignal {
    return signal === undefined ? this.#over.signal : AbortSignal.any([signal, this.#over.signal])
  }

  async #find({ id, size, digest }: FileKey): Promise<StoredFile | null> {
    const found = await (await this.#files()).find(id)
    if (found?.size !== size) return null
    return base64Url(await this.#parts.hash(found.digests)) === digest ? found : null
  }

  /**
   * Returns the file from this browser's store. If it is not there, one worker of this browser
   * fetches it, and the others wait for that.
   */
  async #obtain(file: FileKey, terms: Fetching): Promise<StoredFile> {
    const here = await this.#find(file)
    if (here !== null) return here
    const { signal, first = [] } = terms
    return this.#parts.exclusive(`file ${file.id}`, signal, async () => {
      const { hash, clock } = this.#parts
      const store = await this.#files()
      for (;;) {
        const found = await this.#find(file)
        if (found !== null) return found
        const done = new AbortController()
        let holders = first
        const seek = async (): Promise<void> => {
          for (; !done.signal.aborted; await sleep(clock, SEEK_EVERY, done.signal))
            holders = [...first, ...(await this.#reachHolders(file.id, done.signal))]
        }
        seek().catch(() => undefined)
        try {
          await fetchFile(file, { ...terms, store, hash, clock, sources: () => this.#links.all(holders) })
        } finally {
          done.abort()
        }
      }
    })
  }

  /**
   * Returns the browsers that hold the file according to its record, and asks the page to connect
   * to those that are present.
   */
  async #reachHolders(id: string, signal: AbortSignal): Promise<readonly string[]> {
    const client = this.#session()
    const [node] = await untilAnswered(
      client,
      () => client.multiRead([{ op: 'getData', path: recordPath(id) }]),
      signal,
    )
    const { holders = [] } = (node?.op === 'getData' && decodeRecord(node.data)) || {}
    for (const holder of await listHolders(client, signal))
      if (holders.includes(holder.browser) && holder.browser !== this.#parts.browser)
        this.#links.reach(holder, signal).catch(() => undefined)
    return holders
  }

  async #answer(ask: Request, from: FileLink, onProgress: (bytes: number) => void): Promise<Bytes> {
    if (ask.kind === 'keep') {
      await this.#keepFor(from, ask, onProgress)
      return new Uint8Array(0)
    }
    const file = this.#served.get(ask.id) ?? (await (await this.#files()).find(ask.id))
    if (file === null) throw new KeeperError('NoNode', 'The file is not here.')
    if (ask.kind === 'list') return file.digests
    this.#served.delete(ask.id)
    this.#served.set(ask.id, file)
    const [oldest] = this.#served.keys()
    if (this.#served.size > SERVED_MAX && oldest !== undefined) this.#served.delete(oldest)
    try {
      return await file.read(ask.index)
    } catch (error) {
      // Most probably the file was removed: the next request looks it up again.
      this.#served.delete(ask.id)
      throw error
    }
  }

  /** Another browser asks this one to keep a copy of a file. */
  async #keepFor(from: FileLink, { id, size, digest }: FileKey, onProgress: (bytes: number) => void): Promise<void> {
    if (size > LIMITS.fileBytesMax) throw new KeeperError('TooLarge', tooLarge(size))
    this.startMaintenance()
    const { clock } = this.#parts
    const lost = new AbortController()
    const signal = AbortSignal.any([this.#over.signal, from.over, lost.signal])
    let stored = 0
    let stop = (): void => undefined
    const tell = (): void => {
      onProgress(stored)
      stop = clock.after(PROGRESS_EVERY, tell)
    }
    tell()
    try {
      await this.#obtain(
        { id, size, digest },
        {
          first: [from.peer.browser],
          signal,
          onProgress: (bytes) => {
            stored = bytes
            onProgress(bytes)
          },
          // The browser that asked for the copy does not serve the file any more.
          onWaiting: () => lost.abort(),
        },
      )
    } catch (error) {
      await removeUnused(this.#session(), await this.#files(), [id]).catch(() => undefined)
      throw error
    } finally {
      stop()
    }
  }
}

interface Fetching {
  /** Browsers that certainly have the file. They are asked first. */
  readonly first?: readonly string[]
  readonly signal: AbortSignal
  readonly onProgress: (bytes: number) => void
  readonly onWaiting: () => void
}

/** Reserves the id. True: this is the ensemble's first file. */
async function reserve(client: ZnodeClient, id: string, signal: AbortSignal): Promise<boolean> {
  const path = reservationPath(id)
  for (let isFirst = false; ; isFirst = true) {
    try {
      await untilAnswered(client, (options) => client.create(path, null, { ...options, mode: 'ephemeral' }), signal)
      return isFirst
    } catch (error) {
      // The name is random, so this call made the node, and its answer was lost.
      if (hasCode(error, 'NodeExists')) return isFirst
      if (!hasCode(error, 'NoNode')) throw error
      await ensureNode(client, FILES, 'persistent', signal)
    }
  }
}

const tooLarge = (size: number): string =>
  `A file may have at most 1 GiB (${LIMITS.fileBytesMax} bytes); this one has ${size}.`
