import { afterEach, expect, test, vi } from 'vitest'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { LastTab, threeDead } from './one-browser.ts'
import { during } from './virtual-time.ts'

afterEach(() => void vi.restoreAllMocks())

test('an adopted log that can be opened, but not used, is released', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.unusable.add(1)
  await time.until(() => last.adopted.size === 1)
  expect(last.claims).toEqual(['1', '1 taken', '1 released', '2', '2 taken'])
})

test('if the disk of one of two adopted replicas stops answering, the other one is still released', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  await time.until(() => last.adopted.size === 2)
  await during(time, last.client().create('/after'))
  const never = new Promise<never>(() => undefined)
  const silent = { write: () => never, close: () => never }
  for (const name of ['write', 'close'] as const) {
    const real = MemoryTxnLog.prototype[name] as (...all: unknown[]) => Promise<void>
    vi.spyOn(MemoryTxnLog.prototype, name).mockImplementation(function (this: MemoryTxnLog, ...all: unknown[]) {
      return this.recover().replica === 1 ? silent[name]() : real.apply(this, all)
    })
  }
  await time.advance(90_000)
  expect(last.claims).toContain('2 released')
  expect((await last.replica.inspect()).voters).toEqual([3])
})
