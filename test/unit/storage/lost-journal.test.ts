import { expect, onTestFinished, test, vi } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { withoutJournal } from '../../../src/storage/lost-journal.ts'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { ENSEMBLE, threeVoters } from '../replica/tabs.ts'
import { MemoryJournals } from './journals.ts'

test.each([
  ['is demoted if the other voters have their journals', 1, [1, 2, 3], [2, 3], null],
  ['is demoted if the other voters use no journal, as on a phone', 1, [1, -2, -3], [], null],
  ['is demoted if the other voters are in other browsers', 1, [1], [], null],
  ['waits for longer logs if no quorum could readmit it', 1, [1, 2, 3], [2], true],
  ['continues immediately if it has no vote', 4, [4], [], undefined],
])('a replica whose journal was deleted %s', async (_, replica, stored, intact, copied) => {
  const { time, tabs } = await threeVoters()
  await time.advance(1000)
  const log = { ...new MemoryTxnLog(tabs[0].disk).recover(), replica: replica as ReplicaId }
  const journals = new MemoryJournals()
  for (const id of intact) await journals.open({ ensemble: ENSEMBLE, replica: id as ReplicaId })
  // A negative id stands for a log without a journal.
  const logs = stored.map((id) => ({ replica: Math.abs(id) as ReplicaId, usesJournal: async () => id > 0 }))
  const continued = await withoutJournal(log, logs, journals, false)
  expect(continued === null ? null : continued.copied).toBe(copied)
})

test('a replica whose journal was deleted is demoted if stopped tabs block the other logs', async () => {
  const { time, tabs } = await threeVoters()
  await time.advance(1000)
  const log = new MemoryTxnLog(tabs[0].disk).recover()
  const logs = [1, 2, 3].map((id) => ({
    replica: id as ReplicaId,
    usesJournal: () => (id === log.replica ? Promise.resolve(true) : new Promise<boolean>(() => undefined)),
  }))
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const continued = withoutJournal(log, logs, new MemoryJournals(), false)
  await vi.advanceTimersByTimeAsync(10_000)
  expect(await continued).toBeNull()
})
