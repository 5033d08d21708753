// Operations on files and folders that the stores have in common.
import fs from 'node:fs'
import { type FileHandle, mkdir, open, readdir, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { swallow } from '../../base/debug.ts'
import { warnOnce } from '../../client/known-options.ts'

/** Returns a `catch` handler that turns these error codes into `value`, and rethrows others. */
export const ifCode =
  <T>(codes: readonly string[], value: T) =>
  (error: unknown): T => {
    if (codes.includes((error as NodeJS.ErrnoException).code ?? '')) return value
    throw error
  }

/** Returns a `catch` handler that returns `value` if the path does not exist. */
export const ifMissing = <T>(value: T): ((error: unknown) => T) => ifCode(['ENOENT', 'ENOTDIR'], value)

/** Lists a folder. The list is empty if there is no such folder. */
export const namesIn = (folder: string): Promise<readonly string[]> => readdir(folder).catch(ifMissing([]))

/**
 * Reads up to `length` bytes from one end of a file, as Latin-1. Returns null if the path is not a
 * regular file.
 */
export async function peek(path: string, end: 'head' | 'tail', length: number): Promise<string | null> {
  const found = await stat(path).catch(ifMissing(null))
  const file = found?.isFile() ? await open(path).catch(ifMissing(null)) : null
  if (found === null || file === null) return null
  try {
    const bytes = Buffer.alloc(Math.min(length, found.size))
    const { bytesRead } = await file.read(bytes, 0, bytes.length, end === 'head' ? 0 : found.size - bytes.length)
    return bytes.toString('latin1', 0, bytesRead)
  } finally {
    await file.close()
  }
}

/**
 * Flushes an open file or folder, which must stay open meanwhile. This uses the descriptor, because
 * Yarn's Plug'n'Play replaces `FileHandle` with a class whose `sync` and `datasync` throw.
 */
export const flush = ({ fd }: FileHandle, call: 'fsync' | 'fdatasync'): Promise<void> => promisify(fs[call])(fd)

/** Fsyncs a folder, so that the names of its new entries survive a power failure. */
export async function syncFolder(path: string): Promise<void> {
  // Windows and some network file systems cannot sync a folder, and a parent may be unreadable.
  const unless = ifCode(['EACCES', 'EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP', 'EBADF'], null)
  const folder = await open(path).catch(unless)
  if (folder === null) return
  await flush(folder, 'fsync')
    .catch(unless)
    .finally(() => folder.close())
}

/** Creates a folder and its missing parents durably, for their owner only. Idempotent. */
export async function createFolder(path: string): Promise<void> {
  const whole = resolve(path)
  const first = await mkdir(whole, { recursive: true, mode: 0o700 })
  if (first === undefined) return
  for (let made = whole; made.length >= first.length; made = dirname(made)) await syncFolder(dirname(made))
}

/** True if the folder exists, and other users may list or enter it. Windows has no such modes. */
export async function isShared(folder: string): Promise<boolean> {
  const found = await stat(folder).catch(swallow(null))
  return found?.isDirectory() === true && process.platform !== 'win32' && (found.mode & 0o055) !== 0
}

export async function warnIfReadable(folder: string): Promise<void> {
  if (!(await isShared(folder))) return
  warnOnce(`other users of this machine can read the folder ${resolve(folder)}: restrict it with chmod 700`)
}

/** Warns once that a store's folder has these foreign entries, and what happens to them. */
export function warnOfForeign(folder: string, names: readonly string[], effect: string): void {
  if (names.length === 0) return
  const some = names.slice(0, 5).map((name) => JSON.stringify(name))
  const list = names.length > some.length ? `${some.join(', ')} and more` : some.join(', ')
  warnOnce(
    `${folder} belongs to a store, but has files that Tabkeeper did not create: ${list}. ${effect} ` +
      'Give the store a folder of its own.',
  )
}
