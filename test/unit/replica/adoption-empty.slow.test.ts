import { expect, test } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { MemoryDisk } from '../../fixtures/memory-txn-log.ts'
import { LastTab, threeDead } from './one-browser.ts'
import { ENSEMBLE, link } from './tabs.ts'
import { during } from './virtual-time.ts'

/**
 * The logs of three dead voters, and empty logs of the tabs `ids`, which joined when the voters
 * were gone already.
 */
async function withEmpty(...ids: readonly number[]) {
  const { time, disks } = await threeDead()
  return { time, disks: [...disks, ...ids.map((id) => new MemoryDisk(ENSEMBLE, id as ReplicaId))] }
}

const serving = async (tabs: readonly LastTab[]): Promise<boolean[]> =>
  (await Promise.all(tabs.map(({ replica }) => replica.inspect()))).map((state) => state.serving)

test('a tab with an empty log, which knows no voters, adopts every replica that has a log in this browser', async () => {
  // One of these logs has lost its end, and another one is empty, too.
  const { time, disks } = await withEmpty(4, 5)
  Object.assign(disks[0] as MemoryDisk, { demoted: true })
  const last = new LastTab(time, 4, disks)
  const client = last.client()
  await during(time, client.create('/after'))
  const { children } = await during(time, client.getChildren('/'))
  expect([...children].sort()).toEqual(['after', 'both', 'late', 'zookeeper'])
  await time.advance(10_000)
  expect((await last.replica.inspect()).voters).toEqual([4])
  expect(last.claims.filter((one) => one.endsWith('released'))).toHaveLength(4)
})

test('a tab with an empty log leaves the logs of frozen tabs alone until those tabs have died', async () => {
  const { time, disks } = await withEmpty(4)
  const last = new LastTab(time, 4, disks)
  last.frozen.add(1).add(2).add(3)
  await time.advance(10_000)
  expect(last.countOf('1 held')).toBeGreaterThan(2)
  expect(last.claims.filter((one) => one.endsWith('taken'))).toEqual([])
  last.frozen.clear()
  await during(time, last.client().create('/after'))
})

test('of two tabs with empty logs one adopts all dead voters, and both are served', async () => {
  const { time, disks } = await withEmpty(4, 5)
  const held = new Set([4, 5])
  const both = [4, 5].map((id) => new LastTab(time, id, disks, held)) as [LastTab, LastTab]
  await link(...both)
  await time.until(() => both.some(({ adopted }) => adopted.size > 0))
  expect(both.map(({ adopted }) => adopted.size).sort()).toEqual([0, 3])
  await time.advance(10_000)
  expect(await serving(both)).toEqual([true, true])
})

test('a tab that is a voter adopts first, because together with the dead voters it is a quorum', async () => {
  const { time, disks } = await withEmpty(4)
  const held = new Set([3, 4])
  const empty = new LastTab(time, 4, disks, held)
  const voter = new LastTab(time, 3, disks, held)
  await link(empty, voter)
  await time.advance(8000)
  expect([empty.adopted.size, voter.adopted.size]).toEqual([0, 2])
  expect(await serving([empty, voter])).toEqual([true, true])
})
