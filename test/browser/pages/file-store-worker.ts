// Offers the browser's file store to a page, from a dedicated worker or from a service worker.
import { expose } from 'comlink'
import { equalBytes, toHex } from '../../../src/base/bytes.ts'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { browserFiles } from '../../../src/files/browser-store.ts'
import { copyIntoStore } from '../../../src/files/copy-into-store.ts'
import { FolderStore } from '../../../src/files/folder-store.ts'
import { privateFolder } from '../../../src/files/opfs-folder.ts'
import { DIGEST_BYTES, type Hash, pieceCount, pieceSpan } from '../../../src/files/pieces.ts'
import { type FileStore, idsOf } from '../../../src/files/store.ts'

const hash: Hash = async (bytes) => new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))

/** Each call opens the store again, so that it reads from the disk. */
const storeOf = (ensemble: string, mayBeStopped = false): Promise<FileStore> =>
  browserFiles(ensemble as EnsembleId, undefined, { logReserve: () => 1_000_000, mayBeStopped }).store()

async function writeTo(store: FileStore, id: string, size: number): Promise<string> {
  const bytes = new Uint8Array(size)
  for (let at = 0; at < size; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536))
  const { signal } = new AbortController()
  const ignore = (): void => undefined
  return toHex(
    await hash(await copyIntoStore(id, { bytes, size, type: '' }, store, hash, signal, ignore, async () => undefined)),
  )
}

let rounds = 0

const calls = {
  /** Stores random bytes, and returns their digest. */
  write: async (ensemble: string, id: string, size: number): Promise<string> =>
    writeTo(await storeOf(ensemble), id, size),
  /** The same, but into the origin private file system, as Firefox and Safari do. */
  async writeToFolder(ensemble: string, id: string, size: number): Promise<string> {
    const folder = await privateFolder(['tabkeeper-files', ensemble])
    if (folder === null) throw new Error('There is no origin private file system.')
    return writeTo(new FolderStore(folder), id, size)
  },
  /** Stores and removes files of 20 MB without a pause, as a phone does, until the worker ends. */
  async keepWriting(ensemble: string): Promise<never> {
    const store = await storeOf(ensemble, true)
    for (;;) {
      await writeTo(store, 'f', 20_000_000)
      await store.remove('f')
      rounds++
    }
  },
  /** How many files `keepWriting` has stored. */
  rounds: (): number => rounds,
  writeAsPhone: async (ensemble: string, id: string, size: number): Promise<string> =>
    writeTo(await storeOf(ensemble, true), id, size),
  /** Verifies the file's Blob and the pieces that a peer would get, and returns the file's digest. */
  async read(ensemble: string, id: string): Promise<string | null> {
    const file = await (await storeOf(ensemble)).find(id)
    if (file === null) return null
    const blob = await file.blob()
    if (blob.size !== file.size) throw new Error(`The Blob has ${blob.size} of ${file.size} bytes.`)
    for (let i = 0; i < pieceCount(file.size); i++) {
      const digest = file.digests.subarray(i * DIGEST_BYTES, (i + 1) * DIGEST_BYTES)
      const ofBlob = new Uint8Array(await blob.slice(...pieceSpan(file.size, i)).arrayBuffer())
      for (const piece of [ofBlob, await file.read(i)])
        if (!equalBytes(await hash(piece), digest)) throw new Error(`Piece ${i} of ${id} is wrong.`)
    }
    return toHex(await hash(file.digests))
  },
  ids: async (ensemble: string): Promise<readonly string[]> => (await idsOf(await storeOf(ensemble))).toSorted(),
  list: async (ensemble: string) => (await storeOf(ensemble)).list(),
  remove: async (ensemble: string, id: string): Promise<void> => (await storeOf(ensemble)).remove(id),
}

export type StoreCalls = typeof calls

addEventListener('message', ({ ports: [port] }: MessageEvent) => expose(calls, port))
