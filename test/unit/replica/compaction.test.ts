import { expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { Compaction, type CompactionParts } from '../../../src/replica/compaction.ts'
import { makeHistory } from '../../../src/zab/history.ts'

const MIB = 2 ** 20

function stage(dataBytes: number, free = Number.POSITIVE_INFINITY, { isLocal = false, znodes = 5 } = {}) {
  const tree = { znodes, dataBytes }
  const space = { free, logs: 1, measureIfOlder: () => true }
  const seen = { saved: 0, failures: 0, sweeps: 0 }
  const log = { saveSnapshot: async () => ++seen.saved, deleteUnneeded: async () => ++seen.sweeps }
  const history = makeHistory(0 as Zxid, null, [])
  const compaction = new Compaction({
    log,
    space,
    server: { status: () => tree, snapshot: () => [] },
    peer: { delivered: 1, pending: [], history, links: new Map(), role: { kind: 'leading' }, durable: {} },
    every: 20_000,
    isLocal,
    wall: () => 0,
    onFailure: () => seen.failures++,
  } as unknown as CompactionParts)
  let now = 0
  /** Applies an entry of this size, and returns the number of snapshots 25 seconds later. */
  const after = async (bytes: number): Promise<number> => {
    compaction.delivered([{ zxid: 1 as Zxid, kind: 'txn', bytes: new Uint8Array(bytes) }])
    for (const end = now + 25_000; now < end; now += 50) {
      compaction.turnEnded(now)
      await Promise.resolve()
    }
    return seen.saved
  }
  return { compaction, tree, space, log, seen, after }
}

test('a snapshot is due after many entries, or after as many bytes as the last one had, at least 32 MiB', () => {
  const entriesUntilDue = (bytes: number, chunks: number): number => {
    const { compaction, seen } = stage(100 * MIB)
    compaction.restored(Array.from({ length: chunks }, () => new Uint8Array()))
    const entry = { zxid: 1 as Zxid, kind: 'txn', bytes: new Uint8Array(bytes) } as const
    for (let count = 1; ; count++) {
      compaction.delivered([entry])
      compaction.turnEnded(0)
      if (seen.saved > 0) return count
    }
  }
  expect(entriesUntilDue(100, 0)).toBe(20_000)
  expect(entriesUntilDue(MIB, 0)).toBe(32)
  // 100 MiB in chunks of 256 KiB.
  expect(entriesUntilDue(MIB, 400)).toBe(100)
  expect(entriesUntilDue(100, 400)).toBe(100_000)
})

test('a snapshot that does not fit is postponed, and one follows the deletion of most data', async () => {
  const { after, space, tree } = stage(44e6, 16e6)
  expect(await after(44e6)).toBe(0)
  space.free = Number.POSITIVE_INFINITY
  expect([await after(1), await after(1)]).toEqual([1, 1])
  tree.dataBytes = 250
  expect([await after(1), await after(1)]).toEqual([2, 2])
})

test('a snapshot that runs out of space is tried again, and does not end the replica', async () => {
  const { after, log, seen } = stage(44e6)
  const { saveSnapshot } = log
  log.saveSnapshot = () => Promise.reject(new KeeperError('QuotaExceeded'))
  await after(44e6)
  log.saveSnapshot = saveSnapshot
  expect([await after(1), seen.failures]).toEqual([1, 0])
})

test.each([9e6, Number.POSITIVE_INFINITY])(
  "closed tabs' logs are deleted after data is, with %d bytes free",
  async (free) => {
    const { after, tree, seen } = stage(10e6, free)
    await after(10e6)
    expect(seen.sweeps).toBe(0)
    tree.dataBytes = 250
    await after(100_000)
    expect(seen).toMatchObject({ saved: 1, sweeps: 2 })
  },
)

const smallEntries = (length: number) =>
  Array.from({ length }, () => ({ zxid: 1 as Zxid, kind: 'txn', bytes: new Uint8Array(100) }) as const)

test.each([
  ['replaces a long log within one browser', 100_000, { isLocal: true }, 1],
  ['keeps the log that another device may need, if the tree is larger', 100_000, { isLocal: false }, 0],
  ['replaces the log of several devices, if the tree is smaller', 1000, { isLocal: false }, 1],
  ['keeps the log that proves an ensemble unused', 1000, { isLocal: true, znodes: 4 }, 0],
  ['keeps the log that proves an ensemble of several devices unused', 1000, { isLocal: false, znodes: 4 }, 0],
])('a page that lives for only one turn %s', (_, dataBytes, options, saved) => {
  const { compaction, seen } = stage(dataBytes, undefined, options)
  compaction.delivered(smallEntries(300))
  compaction.turnEnded(0)
  expect(seen.saved).toBe(saved)
})

test.each([1e5, 4e6, 20e6])('the snapshots of a quiet tree of %d bytes cost under 5 kB per write', async (size) => {
  const { compaction, seen, after } = stage(size, undefined, { isLocal: true })
  for (let i = 0; i < 50; i++) {
    compaction.delivered(smallEntries(99))
    await after(100)
  }
  expect(seen.saved).toBeGreaterThan(0)
  expect((seen.saved * size) / 5000).toBeLessThan(5000)
})
