// Which browsers send a file that others fetch, on modelled lines in virtual time.
// @module-tag full
import { expect, it } from 'vitest'
import { childrenOf } from '../../../src/client/retrying/nodes.ts'
import type { FileKeeper, OpenOptions } from '../../../src/files/api.ts'
import { FILES } from '../../../src/files/records.ts'
import { Upload } from '../../../src/files/upload.ts'
import { timeOnLine } from '../../simulation/virtual-pool/photo-job.ts'
import { type DeviceKit, VirtualPool } from '../../simulation/virtual-pool/virtual-pool.ts'
import { zeros } from '../../simulation/virtual-pool/zero-files.ts'

const BYTES = 20e6
const MBIT = 20
const ONE_COPY = timeOnLine(BYTES, MBIT)

/** Opens four devices, of which the first has the only copy of a file. */
async function open(kits: readonly DeviceKit[] = []) {
  const pool = await VirtualPool.open({ devices: 4, roundTrip: 40, mbit: MBIT, hasFiles: true, kits })
  const { world, tabs } = pool
  const pages = tabs.map((tab) => tab.connect())
  const filesOf = (at: number) => pages[at]?.files as FileKeeper
  const { client, random } = pages[0] as (typeof pages)[0]
  await pool.until(client.create(FILES, null, { parents: true }))
  const upload = await pool.until(Upload.store({ client, random, files: filesOf(0) }, zeros(BYTES), {}))
  await pool.until(client.multi([...upload.ownedBy('/task'), { op: 'create', path: '/task' }]))
  // The other browsers announce themselves as holders.
  await world.run(world.now + 2000)
  const began = world.now
  /** Starts a fetch after so many milliseconds, and resolves with the time of its end. */
  const fetch = async (at: number, after: number, options?: OpenOptions): Promise<number> => {
    await new Promise<void>((resolve) => world.after(after, null, resolve))
    await filesOf(at).open(upload.ref, options)
    return world.now - began
  }
  return {
    pool,
    fetch,
    fetchers: () => pool.until(childrenOf(client, '/tk/fetchers')),
    fetchInOrder: (...order: number[]) =>
      pool.until(Promise.all(order.map((at, place) => fetch(at, 300 + 100 * place, { isShared: true })))),
    spareCopy: (prefer: string) => filesOf(0).copy(upload.ref, { purpose: 'spare input', prefer: [prefer] }),
    copiesSent: () => (tabs[0]?.device.sentOfFiles ?? 0) / BYTES,
  }
}

it('a file with one user is fetched without a write', async () => {
  const { pool, fetch, fetchers } = await open()
  await pool.until(fetch(1, 0))
  expect(await fetchers()).toEqual([])
})

it('a shared file leaves its origin once, and spreads as a chain', async () => {
  const { fetchInOrder, copiesSent } = await open()
  expect(Math.max(...(await fetchInOrder(1, 2, 3)))).toBeLessThan(1.5 * ONE_COPY)
  expect(copiesSent()).toBeLessThan(1.1)
})

it('a browser that is getting the spare copy takes its place in the chain', async () => {
  const { pool, spareCopy, fetchInOrder, copiesSent } = await open()
  const copying = spareCopy('b2')
  await fetchInOrder(1, 2, 3)
  expect(await pool.until(copying)).not.toBeNull()
  expect(copiesSent()).toBeLessThan(1.2)
})

it('browsers leave the chain behind a slow one', async () => {
  const { fetchInOrder } = await open([{}, { mbit: 2 }])
  const [, ...fast] = await fetchInOrder(1, 2, 3)
  expect(Math.max(...fast)).toBeLessThan(3 * ONE_COPY)
})

it('a spare copy moves to the browser that fetches the file', async () => {
  const { pool, spareCopy, fetch, copiesSent } = await open()
  const [copy] = await pool.until(Promise.all([spareCopy('b2'), fetch(2, 300)]))
  expect(copy?.browser).toBe('b3')
  expect(copiesSent()).toBeLessThan(1.1)
})

it('a spare copy yields again when its browser no longer waits for the file', async () => {
  const { pool, spareCopy, fetch, copiesSent } = await open()
  const stop = new AbortController()
  pool.world.after(1000, null, () => stop.abort())
  const aborted = fetch(1, 300, { signal: stop.signal }).catch(() => undefined)
  await pool.until(Promise.all([spareCopy('b2'), aborted, fetch(2, 900)]))
  expect(copiesSent()).toBeLessThan(1.4)
})
