// The folder for the files of tasks. Another program may keep files there too, even with names like
// ours. So a file is listed and deleted only if it is provably ours: a complete one ends with
// FolderStore's end marker, and an incomplete one has an empty *draft marker* beside it.
import { constants, openAsBlob, type Stats } from 'node:fs'
import { open, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { swallow } from '../../base/debug.ts'
import type { Folder, OpenFile } from '../../files/folder-store.ts'
import { isFileId } from '../../files/records.ts'
import { createFolder, flush, ifMissing, namesIn, peek, syncFolder } from '../folders/file-system.ts'

/** As in a page, a file of up to this many bytes is copied, so that it outlasts its task. */
const COPIED_MAX = 64 * 1024 * 1024
const END_MARKER = 'tkfile01'
/** The draft marker's name is that of its file, followed by this. */
const DRAFT = '.tabkeeper-draft'

const statOf = (path: string): Promise<Stats | null> => stat(path).catch(ifMissing(null))

/** A file that we cannot read is not ours. */
const isComplete = async (file: string): Promise<boolean> =>
  (await peek(file, 'tail', END_MARKER.length).catch(swallow(null))) === END_MARKER

/** The draft marker is checked first, because it is removed after the end marker is written. */
async function isOwn(folder: string, name: string): Promise<boolean> {
  if (!isFileId(name)) return false
  const file = join(folder, name)
  return (await statOf(file + DRAFT)) !== null || isComplete(file)
}

/** Lists a folder. A draft marker stands for its file, which a crash may have left uncreated. */
async function filesIn(folder: string): Promise<ReadonlySet<string>> {
  const names = await namesIn(folder)
  return new Set(names.map((name) => (name.endsWith(DRAFT) ? name.slice(0, -DRAFT.length) : name)))
}

/** Returns the entries of the folder that are not ours, apart from hidden ones. */
export async function foreignFilesIn(folder: string): Promise<string[]> {
  const foreign: string[] = []
  for (const name of await filesIn(folder))
    if (!name.startsWith('.') && !(await isOwn(folder, name))) foreign.push(name)
  return foreign
}

async function openDraft(folder: string, name: string): Promise<OpenFile> {
  const path = join(folder, name)
  await createFolder(folder)
  await writeFile(path + DRAFT, '')
  const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600)
  let isNameSynced = false
  let flushes: Promise<unknown> = Promise.resolve()
  return {
    getSize: async () => (await file.stat()).size,
    truncate: (size) => file.truncate(size),
    read: async (into, { at }) => (await file.read(into, 0, into.length, at)).bytesRead,
    write: async (bytes, { at }) => (await file.write(bytes, 0, bytes.length, at)).bytesWritten,
    async flush() {
      const flushed = flush(file, 'fdatasync')
      flushes = Promise.allSettled([flushes, flushed]).then(() => undefined)
      await Promise.all([flushed, isNameSynced || syncFolder(folder)])
      isNameSynced = true
    },
    async close() {
      await flushes
      await file.close()
      if (await isComplete(path)) await rm(path + DRAFT, { force: true })
    },
  }
}

/**
 * Implements `Folder` on Node's file system. A replica that runs in Node stores the content of the
 * ensemble's files in it. The directory is created on demand. `room` returns the free disk space in
 * bytes.
 */
export function serverFolder(path: string): Folder {
  /** Whether each known file is ours, so that a listing reads only new files. */
  const verdicts = new Map<string, boolean>()
  return {
    async find(name) {
      const found = await statOf(join(path, name))
      if (found === null) return null
      const content = await openAsBlob(join(path, name))
      return {
        size: content.size,
        content: async (to) =>
          to > COPIED_MAX ? content.slice(0, to) : new Blob([await content.slice(0, to).arrayBuffer()]),
        read: async (from, to) => new Uint8Array(await content.slice(from, to).arrayBuffer()),
      }
    },
    open(name) {
      verdicts.set(name, true)
      return openDraft(path, name)
    },
    async remove(name) {
      if (!(await isOwn(path, name))) return
      await rm(join(path, name), { force: true })
      await rm(join(path, name + DRAFT), { force: true })
    },
    async files() {
      const names = await filesIn(path)
      for (const name of verdicts.keys()) if (!names.has(name)) verdicts.delete(name)
      for (const name of names) {
        const verdict = verdicts.get(name) ?? (await isOwn(path, name))
        // `open` may have created the file meanwhile.
        if (!verdicts.has(name)) verdicts.set(name, verdict)
      }
      const entryOf = async (name: string): Promise<{ name: string; bytes: number }[]> => {
        // The result is null if the file was removed after the listing.
        const file = (await statOf(join(path, name))) ?? (await statOf(join(path, name + DRAFT)))
        return file === null ? [] : [{ name, bytes: file.size }]
      }
      return (await Promise.all([...names].filter((name) => verdicts.get(name)).map(entryOf))).flat()
    },
    async room() {
      await createFolder(path)
      const { bavail, bsize } = await statfs(path)
      return bavail * bsize
    },
  }
}
