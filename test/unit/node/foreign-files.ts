// Folders that other programs use too.
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { expect, onTestFinished } from 'vitest'
import { folder } from './node-devices.ts'

const LIKE_LEVELDB = [
  'CURRENT',
  'LOCK',
  'LOG',
  'LOG.old',
  'MANIFEST-000001',
  '000001.dbtmp',
  '000003.log',
  '000005.ldb',
  '7.sst',
  '20261231.log',
]
export const LIKE_A_TASKS_FILE = 'files/9f86d081884c7d659a2feaa0c55ad015'
const LIKE_OURS = [LIKE_A_TASKS_FILE, 'files/holiday.mp4', 'files/2026/a', 'place', 'admin.json', 'set-aside/notes.txt']

/** Writes files whose content is their own name. */
export function writeForeign(top: string, names: readonly string[]): void {
  for (const name of names) {
    mkdirSync(dirname(join(top, name)), { recursive: true })
    writeFileSync(join(top, name), `the only copy of ${name}`)
  }
}

/** Describes everything in a folder, except for our subfolders, so that any change shows. */
export function contentsOf(top: string): Record<string, string> {
  const stateOf = (path: string): string => {
    const found = statSync(path)
    return found.isFile() ? `${found.mode} ${found.ino} ${found.mtimeMs} ${readFileSync(path, 'hex')}` : `${found.mode}`
  }
  const names = readdirSync(top, { recursive: true, encoding: 'utf8' })
  const foreign = names.filter((name) => !/^tabkeeper-(replica|kept|founded)\b/.test(name))
  return Object.fromEntries(foreign.map((name) => [name, stateOf(join(top, name))]))
}

/** Creates a folder of another program. When the test ends, it must be unchanged. */
export async function foreignFolder(kind: 'files' | 'databases'): Promise<string> {
  const top = folder()
  writeForeign(top, LIKE_OURS)
  for (const path of [top, join(top, 'logs'), join(top, 'founded')]) {
    if (kind === 'files') writeForeign(path, LIKE_LEVELDB)
    else await writeDatabase(path)
  }
  const before = contentsOf(top)
  onTestFinished(() => expect(contentsOf(top)).toEqual(before))
  return top
}

/** Writes a real LevelDB database, with a table, a write-ahead log, and some of our keys. */
async function writeDatabase(path: string): Promise<void> {
  for (const keys of [
    ['log/1', 'state'],
    ['made', 'place', 'whole'],
  ]) {
    const db = new ClassicLevel(path)
    await db.batch(keys.map((key) => ({ type: 'put', key, value: 'in Lisbon' })))
    await db.close()
  }
}
