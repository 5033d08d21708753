import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { type LevelStore, reasonOf, storageFailed } from './store.ts'

/**
 * The name of a marker file that is never modified, and the key that stores the file's identity.
 */
const MARKER = 'place'

/**
 * Returns true if the directory was copied since it was last open. A copy of the marker file has a
 * different inode number and creation time than the database has recorded. This detects a restore
 * from a backup, unless the whole disk was restored. A directory without a record, such as one from
 * an older version, counts as not copied and gets a record now.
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
