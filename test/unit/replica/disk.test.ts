import { expect, test } from 'vitest'
import type { Zxid } from '../../../src/base/zxid.ts'
import { Disk } from '../../../src/replica/disk.ts'
import { Server } from '../../../src/sessions/server.ts'
import type { TxnLog } from '../../../src/storage/txn-log.ts'
import { configOf } from '../../../src/zab/history.ts'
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
  const start = { committed: 0 as Zxid }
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
  const disk = new Disk(log as unknown as TxnLog, { committed: 0 as Zxid }, () => undefined)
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
