import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { LevelStore } from '../../../src/node/leveldb/store.ts'

const top = mkdtempSync(join(tmpdir(), 'leveldb-damage-'))
const original = join(top, 'original')
/** The third write spans several blocks, and the fourth leaves padding at the end of a block. */
const SIZES = [10, 2000, 100_000, 28_925, 10, 500, 70_000]
/** The length of the write-ahead log after each write. */
const ends: number[] = []
let name: string
let copies = 0

beforeAll(async () => {
  const store = await LevelStore.open(original)
  name = readdirSync(original).find((one) => one.endsWith('.log')) as string
  for (const [n, size] of SIZES.entries()) {
    await store.db.put(`key ${n}`, new Uint8Array(size).fill(n), { sync: true })
    ends.push(readFileSync(join(original, name)).length)
  }
  await store.close()
})
afterAll(() => rmSync(top, { recursive: true, force: true }))

/** Copies the folder, and changes its write-ahead log. */
function copyWith(change: (log: Buffer) => Buffer): string {
  const copy = join(top, String(++copies))
  cpSync(original, copy, { recursive: true })
  writeFileSync(join(copy, name), change(readFileSync(join(copy, name))))
  return copy
}

const flipped = (at: number): string => copyWith((log) => log.fill((log[at] as number) ^ 0x40, at, at + 1))

async function writesIn(directory: string): Promise<number> {
  const store = await LevelStore.open(directory)
  const keys = await store.db.keys().all()
  await store.close()
  expect(keys).toEqual(keys.map((_, n) => `key ${n}`))
  return keys.length
}

test('an intact folder opens, also with padding at the end of a block', async () => {
  expect(4 * 32 * 1024 - (ends[3] as number)).toBeOneOf([1, 2, 3, 4, 5, 6])
  expect(await writesIn(copyWith((log) => log))).toBe(SIZES.length)
})

test.for([0, 1, 2, 5])('a flipped bit in write %i is reported, and the remedy keeps earlier writes', async (n) => {
  const [start, end] = [ends[n - 1] ?? 0, ends[n] as number]
  // These offsets hit the checksum, the length, the type and the content.
  for (const at of [start, start + 4, start + 5, start + 6, (start + end) >> 1, end - 1]) {
    const folder = flipped(at)
    const damaged = readFileSync(join(folder, name))
    const error = await writesIn(folder).catch((reason: unknown) => reason)
    expect(error).toMatchObject({ code: 'StorageFailed', message: expect.stringContaining(`${name} is damaged`) })
    expect(readFileSync(join(folder, name)).equals(damaged)).toBe(true)
    truncateSync(join(folder, name), Number(/truncate \S+ to (\d+) bytes/.exec(String(error))?.[1]))
    expect(await writesIn(folder)).toBe(n)
  }
})

test('a last write that a crash has torn is dropped without an error', async () => {
  const start = ends.at(-2) as number
  const torn = [
    ...[3, 100, 40_000].map((length) => copyWith((log) => log.subarray(0, start + length))),
    copyWith((log) => log.fill(0, start + 100)),
    // The disk has stored later pages of the write, but not its first one.
    copyWith((log) => log.fill(0, start, start + 4096)),
  ]
  for (const folder of torn) expect(await writesIn(folder)).toBe(SIZES.length - 1)
})
