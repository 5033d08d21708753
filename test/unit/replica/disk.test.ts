import { expect, test } from 'vitest'
import type { Zxid } from '../../../src/base/zxid.ts'
import { Disk } from '../../../src/replica/disk.ts'
import { Server } from '../../../src/sessions/server.ts'
import type { TxnLog } from '../../../src/storage/txn-log.ts'
import { configOf, makeHistory } from '../../../src/zab/history.ts'
import type { Peer } from '../../../src/zab/peer.ts'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('soon after the last write, its commit is recorded on disk', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const client = tab.client()
  await during(time, client.create('/a'))
  await time.advance(2000)
  const { disk, replica } = tab
  expect(configOf(replica.peer.history)).not.toBe(null)
  expect(disk.committed).toBe(disk.last)
  expect(disk.last).toBe(replica.peer.committed)
})

test('a synchronous log write is reported as stored by `flush`, and is not reported again', async () => {
  const calls: string[] = []
  const log = {
    writeNow: (changes: readonly { readonly kind: string }[]) => {
      calls.push(`now ${changes.map((one) => one.kind)}`)
      return changes.every(({ kind }) => kind === 'append')
    },
    write: async () => void calls.push('write'),
  }
  const reported: unknown[] = []
  const start = { committed: 0 as Zxid, snapshot: [] }
  const disk = new Disk(log as unknown as TxnLog, start, (fact) => reported.push(fact))
  const server = new Server()
  expect(disk.flush(0 as Zxid)).toBe(null)
  disk.write({ kind: 'write', write: 1, changes: [{ kind: 'append', entries: [] }], relaxed: false }, server)
  expect(disk.flush(0 as Zxid)).toEqual({ kind: 'stored', write: 1 })
  disk.write({ kind: 'write', write: 2, changes: [{ kind: 'acceptedEpoch', epoch: 2 }], relaxed: false }, server)
  expect(disk.flush(0 as Zxid)).toBe(null)
  await new Promise((resolve) => setTimeout(resolve, 0))
  expect(calls).toEqual(['now append', 'now acceptedEpoch', 'write'])
  expect(reported).toEqual([{ kind: 'stored', write: 2 }])
})

test('a replica whose log writes synchronously answers a single write in fewer turns', async () => {
  /** Every write of this log is on its disk when the call returns. */
  const atOnce = {
    writeNow(this: MemoryTxnLog, ...write: Parameters<MemoryTxnLog['write']>): boolean {
      void this.write(...write)
      return true
    },
  }
  const turnsOfOneWrite = async (): Promise<number> => {
    const time = new VirtualTime()
    const platform = time.platform()
    let turns = 0
    const soon = (turn: () => void): void => {
      turns++
      platform.soon(turn)
    }
    const tab = new Tab(time, 1, { platform: { ...platform, soon } })
    const client = tab.client()
    await during(time, client.create('/a'))
    turns = 0
    await during(time, client.setData('/a', 'x'))
    return turns
  }
  const later = await turnsOfOneWrite()
  Object.assign(MemoryTxnLog.prototype, atOnce)
  try {
    expect(await turnsOfOneWrite()).toBe(later - 1)
  } finally {
    Reflect.deleteProperty(MemoryTxnLog.prototype, 'writeNow')
  }
})

test('a log is emptied only when a copy of the tree is on the disk, and later writes follow', async () => {
  const done: string[] = []
  let copied = (): void => undefined
  const log = {
    write: async (changes: readonly { readonly kind: string }[]) =>
      void done.push(changes.map((one) => one.kind).join()),
    keepCopy: () =>
      new Promise<void>((resolve) => {
        copied = () => {
          done.push('copied')
          resolve()
        }
      }),
  }
  const disk = new Disk(log as unknown as TxnLog, { committed: 0 as Zxid, snapshot: [] }, () => undefined)
  const server = new Server()
  disk.write({ kind: 'write', write: 1, changes: [{ kind: 'setAside' }], relaxed: false }, server)
  disk.flush(0 as Zxid)
  disk.write({ kind: 'write', write: 2, changes: [{ kind: 'acceptedEpoch', epoch: 2 }], relaxed: false }, server)
  disk.flush(0 as Zxid)
  await new Promise((resolve) => setTimeout(resolve, 10))
  expect(done).toEqual([])
  copied()
  await new Promise((resolve) => setTimeout(resolve, 10))
  expect(done).toEqual(['copied', 'setAside', 'acceptedEpoch'])
})

test('a snapshot is due after many entries, or after as many bytes as the last one had, at least 32 MiB', async () => {
  const MIB = 2 ** 20
  /** How many entries of this size are written before the next snapshot begins. */
  const entriesUntilDue = async (bytes: number, chunks: number) => {
    let saved = 0
    const log = { saveSnapshot: async () => ++saved } as unknown as TxnLog
    const snapshot = Array.from({ length: chunks }, () => new Uint8Array())
    const disk = new Disk(log, { committed: 0 as Zxid, snapshot }, () => undefined)
    const peer = { delivered: 1, pending: [], history: makeHistory(0 as Zxid, null, []) } as unknown as Peer
    const server = new Server()
    const entry = { zxid: 1 as Zxid, kind: 'txn', bytes: new Uint8Array(bytes) } as const
    for (let count = 1; ; count++) {
      disk.delivered([entry])
      disk.snapshotIfDue(peer, server, 20_000)
      if (saved > 0) return count
    }
  }
  expect(await entriesUntilDue(100, 0)).toBe(20_000)
  expect(await entriesUntilDue(MIB, 0)).toBe(32)
  // 100 MiB in chunks of 256 KiB.
  expect(await entriesUntilDue(MIB, 400)).toBe(100)
  expect(await entriesUntilDue(100, 400)).toBe(100_000)
})

test('a snapshot that does not fit is postponed, and one follows the deletion of most data', async () => {
  const tree = { znodes: 1, dataBytes: 44e6 }
  let [saved, room] = [0, 16e6]
  const log = { saveSnapshot: async () => ++saved, hasRoom: async (bytes: number) => bytes <= room }
  const disk = new Disk(log as unknown as TxnLog, { committed: 0 as Zxid, snapshot: [] }, () => undefined)
  const peer = { delivered: 1, pending: [], history: makeHistory(0 as Zxid, null, []) } as unknown as Peer
  const server = { status: () => tree, snapshot: () => [] } as unknown as Server
  const snapshotsAfter = async (bytes: number): Promise<number> => {
    disk.delivered([{ zxid: 1 as Zxid, kind: 'txn', bytes: new Uint8Array(bytes) }])
    for (let tick = 0; tick < 500; tick++) {
      disk.ticked(0 as Zxid, 1)
      disk.snapshotIfDue(peer, server, 20_000)
      await Promise.resolve()
    }
    return saved
  }
  expect(await snapshotsAfter(44e6)).toBe(0)
  room = 100e6
  expect([await snapshotsAfter(1), await snapshotsAfter(1)]).toEqual([1, 1])
  tree.dataBytes = 250
  expect([await snapshotsAfter(1), await snapshotsAfter(1), disk.failed]).toEqual([2, 2, false])
})
