// Stores the album. Each selection of files is one job, and one node with the names of the files.
import { JobIncompleteError, type Keeper, TaskError } from 'tabkeeper'
import { formatOf } from '../common/images.ts'
import type { Chosen } from '../common/picker.tsx'

export const QUEUE = 'photos'
export const ALBUM = '/album'
const YEAR = 365 * 86_400_000
/** A selection must fit into one node. This is enough for about 15,000 files. */
const SELECTION_BYTES_MAX = 900_000

export interface Settings {
  /** The longer side of a result at most, in pixels. With null, only WebP's own limit applies. */
  readonly side: number | null
  /** WebP's quality, from 0 to 100. */
  readonly quality: number
}

export const DEFAULT_SETTINGS: Settings = { side: null, quality: 75 }

export interface Selection {
  /** The id of the job, and the name of the node. */
  readonly id: string
  readonly addedAt: number
  /** The id of the device that has added the files. */
  readonly addedBy?: string
  readonly settings?: Settings
  /** The job's inputs, in their order. */
  readonly photos: readonly Entry[]
  /** The files that are not images. */
  readonly skipped: readonly Entry[]
}

type Entry = readonly [path: string, size: number]

/** The node with the space that a selection saves. */
export const savingsPath = ({ id, addedAt }: Selection): string => `/savings/${id}-${addedAt}`

export interface Converted {
  readonly index: number
  readonly path: string
  readonly image: Blob
}

/** Adds the files that the album lacks, and resolves with their number once all are stored. */
export async function addFiles(
  keeper: Keeper,
  album: readonly Selection[],
  chosen: readonly Chosen[],
  settings: Settings,
): Promise<number> {
  const entries = chosen.map(({ path, file }): Entry => [path, file.size])
  const files = new Map(chosen.map(({ file }, at) => [String(entries[at]), file]))
  const fileOf = (entry: Entry) => files.get(String(entry))
  const start = ({ id, photos, settings: shared = DEFAULT_SETTINGS }: Selection) =>
    keeper.queue(QUEUE).map('convert', photos.map(fileOf), { id, shared, keepFor: YEAR, keepAwake: true })

  // With a known id, `map` adds only the inputs that are missing, such as after a reload.
  const jobs = await Promise.all(album.filter(({ photos }) => photos.length > 0 && photos.every(fileOf)).map(start))

  const known = new Set(album.flatMap(({ photos }) => photos).map(String))
  // This browser may read a file that another one has skipped.
  for (const entry of album.flatMap(({ skipped }) => skipped).filter(fileOf))
    if (!(await isPhoto(fileOf(entry)!))) known.add(String(entry))
  const fresh = entries.filter((entry) => !known.has(String(entry)))
  if (fresh.length > 0) {
    const { browser } = await keeper.inspect()
    const selection = { ...(await select(fresh, settings, (entry) => fileOf(entry)!)), addedBy: browser }
    if (selection.photos.length > 0) jobs.push(await start(selection))
    await keeper.create(`${ALBUM}/${selection.id}`, JSON.stringify(selection), { parents: true, ifMissing: true })
  }
  await Promise.all(jobs.map((job) => job.added))
  return fresh.length
}

/** Returns the paths of the skipped files, without those that another browser has added since. */
export function skippedIn(album: readonly Selection[]): string[] {
  const skipped = new Map(album.flatMap(({ skipped }) => skipped).map((entry) => [String(entry), entry[0]]))
  for (const entry of album.flatMap(({ photos }) => photos)) skipped.delete(String(entry))
  return [...skipped.values()]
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

/** The same files get the same id, so dropping a folder twice starts only one job. */
async function select(
  entries: readonly Entry[],
  settings: Settings,
  fileOf: (entry: Entry) => File,
): Promise<Selection> {
  const bytes = new TextEncoder().encode(JSON.stringify(entries))
  if (bytes.length > SELECTION_BYTES_MAX) throw new Error('These are too many files. Add them in several parts.')
  const hash = new DataView(await crypto.subtle.digest('SHA-256', bytes)).getBigUint64(0).toString(36)
  const photos: Entry[] = []
  const skipped: Entry[] = []
  for (const entry of entries) {
    if (await isPhoto(fileOf(entry))) photos.push(entry)
    else skipped.push(entry)
  }
  return { id: `${hash}-${photos.length}`, addedAt: Date.now(), settings, photos, skipped }
}

/** Yields the results, by default in order. The library fetches only a few ahead of the caller. */
export async function* converted(
  keeper: Keeper,
  { id, photos }: Selection,
  signal: AbortSignal,
  { ordered = true } = {},
): AsyncGenerator<Converted> {
  const job = await keeper.queue(QUEUE).job<Blob>(id)
  try {
    for await (const { index, value } of job?.results({ ordered, signal }) ?? [])
      yield { index, path: photos[index]![0], image: value }
  } catch (error) {
    // These errors follow the last result, and the page already shows which photos are missing.
    if (!(error instanceof TaskError || error instanceof JobIncompleteError)) throw error
  }
}

/** Returns a line for each photo that has failed. */
export async function failures(keeper: Keeper, { id, photos }: Selection): Promise<string[]> {
  const job = await keeper.queue(QUEUE).job(id)
  const failed = (await job?.failures()) ?? []
  return failed.map(({ index, failure }) => `${photos[index]![0]}: ${failure.message}`)
}

/** Converts the failed photos again, and those whose result only an absent device has. */
export async function retry(keeper: Keeper): Promise<void> {
  for (const job of await keeper.queue(QUEUE).jobs()) await job.retry()
}

export async function clear(keeper: Keeper, album: readonly Selection[]): Promise<void> {
  const jobs = await keeper.queue(QUEUE).jobs()
  await Promise.all([...jobs.map((job) => job.delete()), ...album.map(({ id }) => keeper.delete(`${ALBUM}/${id}`))])
  for (const path of album.map(savingsPath))
    await keeper.delete(path).catch((error) => error.code === 'NoNode' || Promise.reject(error))
}
