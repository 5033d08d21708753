// @module-tag full
import { act } from 'react'
import { expect, test, vi } from 'vitest'
import { decodeRecord, encodeRecord, FILES, isFileId, recordPath } from '../../../src/files/records.ts'
import { useJob } from '../../../src/react/index.ts'
import { StoredJob } from '../../../src/task-client/jobs/job.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'
import { Stage } from './stage.ts'

async function pass(ms: number): Promise<void> {
  await act(() => new Promise((resolve) => setTimeout(resolve, ms)))
}
const until = (expectation: () => void): Promise<void> => vi.waitFor(() => pass(20).then(expectation), 60_000)

test("useJob counts an ended job's copies again only after a file has changed", async () => {
  await using ensemble = new TestEnsemble()
  const keeper = await ensemble.open()
  const queue = keeper.queue('q')
  await queue.worker({ make: () => new Uint8Array(500_000) })
  await (await queue.map('make', [1], { id: 'job' })).result()
  const counts = vi.spyOn(StoredJob.prototype, 'progress')
  const page = await new Stage().show(keeper, () => useJob('q', 'job', { results: false }).progress?.onlyHere)
  // The hook counts once after it has set its watch.
  await until(() => expect([page.now, counts.mock.calls.length]).toEqual([1, 1]))
  await pass(2500)
  expect(counts).toHaveBeenCalledOnce()
  for (const id of (await keeper.getChildren(FILES)).children.filter(isFileId)) {
    const record = decodeRecord((await keeper.getData(recordPath(id))).data)
    if (record) await keeper.setData(recordPath(id), encodeRecord({ ...record, holders: [...record.holders, 'other'] }))
  }
  await until(() => expect(page.now).toBe(0))
  await page.unmount()
})
