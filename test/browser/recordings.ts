// Saves and restores what a release has stored in a browser. recorder/scenes.ts has the scenes.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import { ClassicLevel } from 'classic-level'
import { PLACE } from '../../src/node/leveldb/own-files.ts'
import { RECORDINGS, recordedSince } from '../fixtures/recordings.ts'
import { readStorage, writeStorage } from './origin-storage.ts'

/** A page of Playwright or of Puppeteer. */
interface AnyPage {
  evaluate(script: string): Promise<unknown>
}

/** The values that a scene passes on to its tests, such as links. */
type Notes = Readonly<Record<string, unknown>>

export interface Recording {
  /** When the scene ended, in milliseconds since 1970. */
  readonly time: number
  readonly notes: Notes
  /** The JSON of an `OriginStorage`. */
  readonly storage: string
  /** The files in the signaling server's folder, in base64, by their paths. */
  readonly serverFiles: Readonly<Record<string, string>>
}

/** The secret of all recorded ensembles that have one. */
export const RECORDED_SECRET = 'a secret of 16 bytes or more'

/** Returns the tags of a test that opens this release's data. The gate opens only the latest. */
export const gateIfLatest = (release: string): string[] => (recordedSince(release).length === 1 ? ['@gate'] : [])

const fileOf = (release: string, scene: string): string => join(RECORDINGS, release, `browser-${scene}.json.br`)

/** LevelDB's lock and diagnostic logs are no data, and may name this machine's paths. */
const NO_DATA = /^(LOCK|LOG|LOG\.old)$/

function readFolder(folder: string): Recording['serverFiles'] {
  const paths = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !NO_DATA.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
  return Object.fromEntries(paths.map((path) => [relative(folder, path), readFileSync(path, 'base64')]))
}

/** Records the storage of the page's origin, and the folder of a server that has ended. */
export async function saveRecording(
  page: AnyPage,
  release: string,
  scene: string,
  { notes = {}, folder }: { readonly notes?: Notes; readonly folder?: string } = {},
): Promise<void> {
  const recording: Recording = {
    time: Date.now(),
    notes,
    storage: String(await page.evaluate(`(${readStorage})()`)),
    serverFiles: folder === undefined ? {} : readFolder(folder),
  }
  const file = fileOf(release, scene)
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 }
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, brotliCompressSync(JSON.stringify(recording), { params }))
}

export const readRecording = (release: string, scene: string): Recording =>
  JSON.parse(brotliDecompressSync(readFileSync(fileOf(release, scene))).toString())

/**
 * Returns a script that sets the clocks of a page and its replicas to a minute after the recording.
 * Retention and schedules then do the same on whichever day a test runs.
 */
export function clockOf({ time }: Recording): string {
  const shift = `{ const { now } = Date; Date.now = () => now() + ${time + 60_000 - Date.now()} }`
  return `${shift} {
    const urlOf = (text) => URL.createObjectURL(new Blob([text], { type: 'text/javascript' }))
    const shifted = (url) => urlOf('import "' + urlOf(${JSON.stringify(shift)}) + '"; import "' + url + '"')
    self.Worker = class extends Worker {
      constructor(url, options) { super(/replica/.test(url) ? shifted(url) : url, options) }
    }
  }`
}

/** Gives the page's empty origin the recorded storage, and the page the time of the recording. */
export async function restore(page: AnyPage, release: string, scene: string): Promise<Recording> {
  const recording = readRecording(release, scene)
  await page.evaluate(`(${writeStorage})(${JSON.stringify(recording.storage)})`)
  await page.evaluate(`${clockOf(recording)}; undefined`)
  return recording
}

/** Restores the folder so that the server takes it for the original, and not for a stale backup. */
export async function restoreServerFolder({ serverFiles }: Recording, folder: string): Promise<void> {
  for (const [path, content] of Object.entries(serverFiles)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), content, 'base64')
  }
  // A database recognizes a copy by its record of the inode of the file PLACE.
  for (const path of Object.keys(serverFiles).filter((one) => basename(one) === PLACE)) {
    const db = new ClassicLevel(dirname(join(folder, path)))
    await db.del(PLACE)
    await db.close()
  }
}

/** Returns a recorded link in which only the address of the signaling server is replaced. */
export const linkAt = (link: unknown, signaling: string): string =>
  String(link).replace(/(?<=tk1-)[\w-]+/, (encoded) => {
    const json = Buffer.from(encoded, 'base64url').toString()
    return Buffer.from(json.replace(/ws:[^"]+/, signaling)).toString('base64url')
  })
