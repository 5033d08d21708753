import { afterEach, expect, test, vi } from 'vitest'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { Tab, threeVoters } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

/**
 * From now on transactions neither complete nor fail. Databases of real browsers can get into this
 * state.
 */
const silence = (): void => {
  const never = new Promise<never>(() => undefined)
  vi.spyOn(MemoryTxnLog.prototype, 'write').mockReturnValue(never)
  vi.spyOn(MemoryTxnLog.prototype, 'close').mockReturnValue(never)
}

afterEach(() => void vi.restoreAllMocks())

test('a replica whose disk stops answering ends after a minute with an error', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const client = tab.client()
  await during(time, client.create('/a'))
  silence()
  client.create('/b').catch(() => undefined)
  await time.advance(59_000)
  expect(tab.ended).toBe(false)
  await time.advance(2000)
  expect(tab.ended).toBe(true)
  expect(tab.notices).toEqual(['StorageFailed: no write has ended for a minute'])
})

test('a replica whose disk stops answering can still be closed', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const client = tab.client()
  await during(time, client.create('/a'))
  silence()
  client.create('/b').catch(() => undefined)
  await time.advance(1000)
  let closed = false
  void tab.replica.close().then(() => {
    closed = true
  })
  await time.advance(63_000)
  expect({ closed, ended: tab.ended }).toEqual({ closed: true, ended: true })
})

test('a disk without writes does not count as one that stopped answering', async () => {
  const { time, tabs } = await threeVoters()
  await time.advance(120_000)
  expect(tabs.map(({ ended }) => ended)).toEqual([false, false, false])
})
