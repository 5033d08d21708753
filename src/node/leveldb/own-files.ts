// Tells our LevelDB files from those of other programs, without opening LevelDB. Opening it renames
// `LOG`, and deletes every numbered file that it does not need, even if another program wrote it.
//
// A foreign file that appears while the store is open is not protected. Foreign files in `files`,
// and an `admin.json`, are left alone with a warning.
//
// A store of 0.6 or older that has opened in a folder with a dated log, such as `20261231.log`, has
// named its own log like a later day, so the application's logs must move to another folder. A file
// in `files` that a crash of 0.6 or older has left incomplete counts as foreign, and can be deleted
// by hand.
import { constants, copyFile, link, readFile, rename, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { ifCode, ifMissing, namesIn, peek, warnOfForeign } from '../folders/file-system.ts'
import type { StoreKind } from '../folders/store-folder.ts'
import { BLOCK_BYTES, FIRST, FULL, HEADER_BYTES } from './damage.ts'

/** The name and the content of the file by which `wasCopied` notices a copy of the directory. */
export const PLACE = 'place'
export const PLACE_TEXT = 'tabkeeper keeps this file to notice when the directory was copied\n'

const MARKER = 'tabkeeper-leveldb.marker'
/** The files that LevelDB creates before `CURRENT`, which completes a new database. */
const FIRST_FILES: readonly string[] = ['LOG', 'LOG.old', 'LOCK', 'MANIFEST-000001', '000001.dbtmp']
/** The last bytes of a finished table file. */
const TABLE_END = '\x57\xfb\x80\x8b\x24\x75\x47\xdb'

const database = (subfolder: string): StoreKind => ({ subfolder, marker: MARKER, liesIn: holdsOwnDatabase })

/** The log of a gateway or a keeper. */
export const REPLICA: StoreKind = database('tabkeeper-replica')
/** A signaling server's record of which ensembles exist. */
export const FOUNDED: StoreKind = database('tabkeeper-founded')
/** The encrypted logs that a signaling server stores. */
export const LOGS: StoreKind = database('tabkeeper-logs')

/** The subfolder of the option `keep`, which has a database of each of the last two kinds. */
export const KEPT_SUBFOLDER = 'tabkeeper-kept'

/** Accepts our databases of every kind. Their users refuse a wrong kind, with a precise error. */
async function holdsOwnDatabase(folder: string, names: readonly string[]): Promise<boolean> {
  const isMarked = names.includes(MARKER)
  if (isMarked && names.every((name) => name === MARKER || FIRST_FILES.includes(name))) return true
  if ((await peek(join(folder, PLACE), 'head', PLACE_TEXT.length)) === PLACE_TEXT) return true
  if (isMarked) return names.includes('CURRENT')
  return (await manifestNumber(folder)) !== null && hasOwnKeys(folder, names)
}

/** Returns the digits in the name of the current manifest, or null if there is no database. */
async function manifestNumber(folder: string): Promise<string | null> {
  return /^MANIFEST-(\d+)\n$/.exec((await peek(join(folder, 'CURRENT'), 'head', 64)) ?? '')?.[1] ?? null
}

/**
 * STORED(0.6): These stores have no marker, and many have no PLACE, so their keys identify them.
 * The write-ahead log has the recent keys uncompressed, and the manifest has the first and the last
 * key of each table file. Searching instead of parsing also recognizes a damaged store, which a new
 * one must not replace silently.
 */
async function hasOwnKeys(folder: string, names: readonly string[]): Promise<boolean> {
  // A running process moves keys from the write-ahead log to the manifest, so read in that order.
  const written = await recordsOf(folder, names, /^\d+\.log$/)
  const listed = await recordsOf(folder, names, /^MANIFEST-\d+$/)
  const sized = (text: string, extra = 0): string => String.fromCharCode(text.length + extra) + text
  // In the manifest, a key is followed by its type (1 for a value) and a 7-byte sequence number.
  const isListed = (key: string): boolean => listed.some((text) => text.includes(`${sized(key, 8)}\x01`))
  const has = (key: string, value?: string): boolean =>
    isListed(key) || written.some((text) => text.includes(`\x01${sized(key)}${value ? sized(value) : ''}`))
  const isReplica = has('identity') && has('state')
  const isInitialized = has('made', '1') || has('whole', '1') || (isListed('days') && isListed('place'))
  const ofEnsemble = /(block|log|snapshot)\/[\da-f]{32}\/[\da-f]{32}|founded\/[\da-f]{32}/
  return isReplica || isInitialized || [...written, ...listed].some((text) => ofEnsemble.test(text))
}

/** Reads the matching files as Latin-1, without the headers that split records between blocks. */
async function recordsOf(folder: string, names: readonly string[], pattern: RegExp): Promise<string[]> {
  const texts: string[] = []
  for (const path of names.filter((name) => pattern.test(name)).map((name) => join(folder, name))) {
    if (!beginsWithRecord(await peek(path, 'head', HEADER_BYTES))) continue
    const bytes = await readFile(path).catch(ifMissing(Buffer.alloc(0)))
    let text = ''
    for (let at = 0; at < bytes.length; at += BLOCK_BYTES)
      text += bytes.toString('latin1', at + HEADER_BYTES, at + BLOCK_BYTES)
    texts.push(text)
  }
  return texts
}

const beginsWithRecord = (head: string | null): boolean =>
  [FULL, FIRST].includes(head?.charCodeAt(HEADER_BYTES - 1) ?? 0)

/**
 * Warns about the files in a database's folder that have LevelDB's names but not its formats. Each
 * gets a second name, so that its content remains when LevelDB deletes it.
 */
export async function saveLookalikes(folder: string): Promise<void> {
  const manifest = (await manifestNumber(folder)) ?? '000000'
  const found: string[] = []
  for (const name of [...(await namesIn(folder))].sort()) {
    const path = join(folder, name)
    if (!(await isLookalike(path, name, manifest))) continue
    found.push(name)
    // The inode number makes the name the same at each start, and different for a later file.
    const saved = `${path}.saved-${(await stat(path)).ino}`
    if (hasHigherNumber(name, manifest)) {
      await rename(path, saved)
      continue
    }
    await link(path, saved)
      // The file may belong to another user, or the file system may have no hard links.
      .catch(() => copyFile(path, saved, constants.COPYFILE_EXCL))
      .catch(ifCode(['EEXIST'], null))
  }
  warnOfForeign(folder, found, 'LevelDB may delete files with such names, so each is kept as NAME.saved-NUMBER.')
}

/**
 * True for a name such as `20270101.log`. LevelDB would continue its own numbering from there, and
 * so write its log to the next day's name. Other files keep their name, because one of them may be
 * a damaged file of the store, which must not open without it.
 */
const hasHigherNumber = (name: string, manifest: string): boolean =>
  (/\d+/.exec(name)?.[0].length ?? 0) > manifest.length + 1

async function isLookalike(path: string, name: string, manifest: string): Promise<boolean> {
  if (!/^(LOG(\.old)?|MANIFEST-\d+|\d+\.(log|ldb|sst|dbtmp))$/.test(name)) return false
  const isTable = /\.(ldb|sst)$/.test(name)
  const bytes = await peek(path, isTable ? 'tail' : 'head', 16)
  if (bytes === null) return false
  if (name.startsWith('LOG')) return !/^(\d{4}\/\d\d\/\d\d-|\0|$)/.test(bytes)
  // A crash leaves unfinished files. Their numbers are as wide as that of the manifest.
  const number = /\d+/.exec(name)?.[0] ?? ''
  const mayBeUnfinished = number.length === manifest.length
  if (isTable) return !bytes.endsWith(TABLE_END) && !(mayBeUnfinished && number > manifest)
  const isWritten = name.endsWith('.dbtmp') ? bytes.startsWith('MANIFEST-') : beginsWithRecord(bytes)
  return !isWritten && !(mayBeUnfinished && /^\0*$/.test(bytes))
}
