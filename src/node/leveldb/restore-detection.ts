import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { ifCode } from '../folders/file-system.ts'
import { PLACE, PLACE_TEXT } from './own-files.ts'
import { type LevelStore, reasonOf, storageFailed } from './store.ts'

/**
 * Returns true if the directory was copied since it was last open. The file PLACE is never
 * modified, and a copy of it has a different inode number and creation time than the database has
 * recorded under the key of that name. This detects a restore from a backup, unless the whole disk
 * was restored. A directory without a record counts as not copied, and gets a record now.
 */
export async function wasCopied({ db, directory }: LevelStore): Promise<boolean> {
  const path = join(directory, PLACE)
  try {
    await writeFile(path, PLACE_TEXT, { flag: 'wx' }).catch(ifCode(['EEXIST'], null))
    const { ino, birthtimeMs } = await stat(path)
    const place = `${ino} ${birthtimeMs}`
    const known = await db.get(PLACE)
    if (known !== undefined && fromUtf8(known) === place) return false
    await db.put(PLACE, utf8(place), { sync: true })
    return known !== undefined
  } catch (error) {
    throw storageFailed(`the directory ${directory} cannot be written: ${reasonOf(error)}`, error)
  }
}
