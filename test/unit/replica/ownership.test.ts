import { expect, test } from 'vitest'
import { type MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { linkAll, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

/** Three voters, of which the first leads. A tab in `evicted` has lost its log, and is not told. */
async function threeOwners() {
  const time = new VirtualTime()
  const evicted = new Set<number>()
  const open = (disk: MemoryDisk): MemoryTxnLog =>
    Object.assign(new MemoryTxnLog(disk), { isOwner: async () => !evicted.has(disk.replica) })
  const tabs = [1, 2, 3].map((id) => new Tab(time, id, {}, open)) as [Tab, Tab, Tab]
  await linkAll(tabs)
  await time.advance(5000)
  expect(await tabs[0].replica.inspect()).toMatchObject({ role: 'leading', voters: [1, 2, 3] })
  return { time, tabs, evicted }
}

test.each([
  ['an evicted leader answers no sync of its own page', [1], 0],
  ["an evicted leader answers no sync of a follower's page", [1], 1],
  ['evicted followers do not confirm their leader for a sync', [2, 3], 0],
] as const)('%s', async (_, victims, asker) => {
  const { time, tabs, evicted } = await threeOwners()
  const client = tabs[asker].client()
  await during(time, client.sync())
  for (const id of victims) evicted.add(id)
  let isAnswered = false
  client.sync().then(
    () => {
      isAnswered = true
    },
    () => undefined,
  )
  await time.advance(40)
  expect(isAnswered).toBe(false)
  expect(tabs.filter(({ ended }) => ended).map(({ id }) => id)).toEqual(victims)
})
