import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { type LevelStore, reasonOf, storageFailed } from './store.ts'

/** A file that is never changed, in the directory of a log. */
const MARKER = 'place'

/**
 * Was this directory copied since it was last open? A copy of a file has another number and another
 * time of its creation than the log remembers. So a log that was restored from a backup is noticed,
 * unless the whole disk was. Directories that earlier builds made count as not copied, once.
 */
export async function wasCopied({ db, directory }: LevelStore): Promise<boolean> {
  const path = join(directory, MARKER)
  try {
    await writeFile(path, 'tabkeeper keeps this file to notice when the directory was copied\n', { flag: 'wx' }).catch(
      (error: unknown) => {
        if ((error as { readonly code?: unknown }).code !== 'EEXIST') throw error
      },
    )
    const { ino, birthtimeMs } = await stat(path)
    const place = `${ino} ${birthtimeMs}`
    const known = await db.get(MARKER)
    if (known !== undefined && fromUtf8(known) === place) return false
    await db.put(MARKER, utf8(place), { sync: true })
    return known !== undefined
  } catch (error) {
    throw storageFailed(`the directory ${directory} cannot be written: ${reasonOf(error)}`, error)
  }
}
