import { constants, openAsBlob } from 'node:fs'
import { mkdir, open, readdir, rm, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { Folder } from '../../files/folder-store.ts'

/** As in a page, a file of up to this many bytes is copied, so that it outlasts its task. */
const COPIED_MAX = 64 * 1024 * 1024

/** Returns a `catch` handler that turns ENOENT into `value`, and rethrows other errors. */
const ifMissing =
  <T>(value: T) =>
  (error: unknown): T => {
    if ((error as { readonly code?: unknown }).code === 'ENOENT') return value
    throw error
  }

/**
 * Implements `Folder` on Node's file system. A replica that runs in Node stores the
 * content of the ensemble's files in it. The directory is created on demand. `room` returns the
 * free disk space in bytes.
 */
export const serverFolder = (path: string): Folder => ({
  async find(name) {
    const found = await stat(join(path, name)).catch(ifMissing(null))
    if (found === null) return null
    const content = await openAsBlob(join(path, name))
    return {
      size: content.size,
      content: async (to) =>
        to > COPIED_MAX ? content.slice(0, to) : new Blob([await content.slice(0, to).arrayBuffer()]),
      read: async (from, to) => new Uint8Array(await content.slice(from, to).arrayBuffer()),
    }
  },
  async open(name) {
    await mkdir(path, { recursive: true })
    const file = await open(join(path, name), constants.O_RDWR | constants.O_CREAT, 0o600)
    return {
      getSize: async () => (await file.stat()).size,
      truncate: (size) => file.truncate(size),
      read: async (into, { at }) => (await file.read(into, 0, into.length, at)).bytesRead,
      write: async (bytes, { at }) => (await file.write(bytes, 0, bytes.length, at)).bytesWritten,
      flush: () => file.datasync(),
      close: () => file.close(),
    }
  },
  remove: (name) => rm(join(path, name), { force: true }),
  async files() {
    const names = await readdir(path).catch(ifMissing<string[]>([]))
    const found = names.map(async (name) => {
      // The result is null if the file was removed after `readdir`.
      const file = await stat(join(path, name)).catch(ifMissing(null))
      return file === null ? [] : [{ name, bytes: file.size }]
    })
    return (await Promise.all(found)).flat()
  },
  async room() {
    await mkdir(path, { recursive: true })
    const { bavail, bsize } = await statfs(path)
    return bavail * bsize
  },
})
