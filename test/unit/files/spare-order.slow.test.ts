// How spare copies and fetches share the uplink of their origin, in virtual time.
import { expect, it } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import type { FileKeeper, FileRef } from '../../../src/files/api.ts'
import { FILES } from '../../../src/files/records.ts'
import { Upload } from '../../../src/files/upload.ts'
import { timeOnLine } from '../../simulation/virtual-pool/photo-job.ts'
import { VirtualPool } from '../../simulation/virtual-pool/virtual-pool.ts'
import { zeros } from '../../simulation/virtual-pool/zero-files.ts'

const PIECE = LIMITS.filePieceBytes

/** Opens three devices. The first adds the files, and its links have measured their paths. */
async function open(mbit: number) {
  const pool = await VirtualPool.open({ devices: 3, roundTrip: 40, mbit, hasFiles: true })
  const { world, tabs } = pool
  const pages = tabs.map((tab) => tab.connect())
  const filesOf = (at: number) => pages[at]?.files as FileKeeper
  const { client, random } = pages[0] as (typeof pages)[0]
  await pool.until(client.create(FILES, null, { parents: true }))
  const add = async (pieces: number): Promise<FileRef> => {
    const upload = await pool.until(Upload.store({ client, random, files: filesOf(0) }, zeros(pieces * PIECE), {}))
    const path = `/task-${upload.ref.id}`
    await pool.until(client.multi([...upload.ownedBy(path), { op: 'create', path }]))
    return upload.ref
  }
  /** Resolves with the time at which the file has arrived. */
  const fetch = (at: number, file: FileRef): Promise<number> =>
    filesOf(at)
      .open(file)
      .then(() => world.now)
  const pass = (ms: number) => world.run(world.now + ms)
  for (const at of [1, 2]) await pool.until(fetch(at, await add(4)))
  await pass(3000)
  const copyToSecond = (file: FileRef): void => void filesOf(0).copy(file, { purpose: 'spare input', prefer: ['b2'] })
  return { pool, add, fetch, pass, copyToSecond }
}

it('a spare copy that becomes wanted does not overtake an earlier fetch', async () => {
  const { pool, add, fetch, pass, copyToSecond } = await open(8)
  const spare = await add(5)
  const earlier = await add(8)
  copyToSecond(spare)
  await pass(300)
  const fetching = fetch(1, earlier)
  await pass(1500)
  const [earlierAt, spareAt] = await pool.until(Promise.all([fetching, fetch(1, spare)]))
  expect(earlierAt).toBeLessThan(spareAt)
})

it('a spare copy that becomes wanted immediately takes its place before later fetches', async () => {
  const { pool, add, fetch, pass, copyToSecond } = await open(20)
  const spare = await add(4)
  const earlier = await add(8)
  const later = await add(8)
  void fetch(2, earlier)
  await pass(200)
  copyToSecond(spare)
  await pass(300)
  const wanted = fetch(1, spare)
  await pass(100)
  const [spareAt, laterAt] = await pool.until(Promise.all([wanted, fetch(2, later)]))
  expect(spareAt).toBeLessThan(laterAt)
})

it('a fetch waits for at most one piece of a spare copy', async () => {
  const { pool, add, fetch, pass, copyToSecond } = await open(8)
  const wanted = await add(2)
  copyToSecond(await add(20))
  await pass(300)
  const began = pool.world.now
  expect((await pool.until(fetch(1, wanted))) - began).toBeLessThan(timeOnLine(3.2 * PIECE, 8))
})
