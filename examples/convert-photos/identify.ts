// Finds the photos among the chosen files, and identifies each by its content. A size and a date
// would not do: an edit may keep the size, and a phone gives a photo a new date at each choice.
import { formatOf } from '../common/images.ts'
import type { Chosen } from '../common/picker.tsx'
import type { Entry } from './replacements.ts'

export interface Identified {
  readonly photos: Entry[]
  readonly others: Entry[]
  /** The file of each entry, by the entry as a string. */
  readonly files: Map<string, File>
}

export async function identify(chosen: readonly Chosen[], signal: AbortSignal): Promise<Identified> {
  const found: Identified = { photos: [], others: [], files: new Map() }
  for (const { path, file } of chosen) {
    signal.throwIfAborted()
    // A photo that cannot be read is added too, so that its job names it as a failure.
    const hash = (await isPhoto(file)) ? await hashOf(file).catch(() => `unreadable ${path}`) : undefined
    const entry: Entry = hash ? [path, file.size, hash] : [path, file.size]
    if (found.files.has(String(entry))) continue
    found.files.set(String(entry), file)
    found[hash ? 'photos' : 'others'].push(entry)
  }
  return found
}

export async function hashOf(content: Blob): Promise<string> {
  const digest = await crypto.subtle.digest('SHA-256', await content.arrayBuffer())
  return new DataView(digest).getBigUint64(0).toString(36)
}

/** A file that only claims to be a photo is included, so that the page names it as a failure. */
async function isPhoto(file: File): Promise<boolean> {
  if (file.type === 'image/jpeg') return true
  // The job names a file that cannot be read.
  const format = await formatOf(file).catch(() => 'unreadable')
  // Most RAW formats begin like TIFF. Few browsers decode them, and they are too large to store in vain.
  if (format === 'TIFF') return decodesTiff(file)
  return format !== undefined || (file.type.startsWith('image/') && file.type !== 'image/svg+xml')
}

/** Decoding is slow, so one success counts for all files with the same extension. */
const decodedExtensions = new Set<string | undefined>()

async function decodesTiff(file: File): Promise<boolean> {
  const extension = file.name.split('.').at(-1)
  if (decodedExtensions.has(extension)) return true
  const image = await createImageBitmap(file).catch(() => null)
  image?.close()
  if (image !== null) decodedExtensions.add(extension)
  return image !== null
}
