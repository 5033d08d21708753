import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { decodeNonce } from '../../../src/task-model/records/nonce.ts'
import { decodeRecord, encodeRecord } from '../../../src/task-model/records/task-record.ts'
import { releasesSince } from '../../simulation/tasks/releases.ts'
import { FileQueueTabs, type OpenedPage, photo } from './file-queue-tabs.ts'

const paths = new QueuePaths('q')

let tabs: FileQueueTabs
let page: OpenedPage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  await tabs.dispatch()
  page = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/** Tasks and schedules have a header with a length. The other records are plain JSON. */
function split(data: Uint8Array): { readonly fields: Record<string, unknown>; readonly rest: Uint8Array | null } {
  if (data[0] === '{'.charCodeAt(0)) return { fields: JSON.parse(fromUtf8(data)), rest: null }
  const end = 4 + new DataView(data.buffer, data.byteOffset).getUint32(0)
  return { fields: JSON.parse(fromUtf8(data.subarray(4, end))), rest: data.subarray(end) }
}

const dataAt = async (path: string): Promise<Uint8Array> =>
  (await tabs.until(page.tab.client.getData(path))).data as Uint8Array
const taskIds = async (): Promise<string[]> => {
  const buckets = (await tabs.until(page.tab.client.getChildren(paths.tasks))).children
  const lists = await tabs.until(
    Promise.all(buckets.map((one) => page.tab.client.getChildren(`${paths.tasks}/${one}`))),
  )
  return lists.flatMap(({ children }) => children)
}
const never = (): Promise<never> => new Promise(() => undefined)

describe('the codec', () => {
  test.each(releasesSince('0.4'))('writes back what %s has stored', async (_, release) => {
    const { queue } = await tabs.page({}, tabs.browser, release)
    const dedup = { key: 'k', mode: 'rerun' } as const
    await tabs.until(queue.worker({ runs: never }))
    await tabs.until(queue.add('runs', new Map(), { dedup, requires: {} }))
    await tabs.pass(500)
    await tabs.until(queue.add('runs', photo(), { dedup, requires: { gpu: 1 } }))
    const job = await tabs.until(
      queue.map(
        'a',
        Array.from({ length: 40 }, (__, n) => photo(`${n}`)),
      ),
    )
    await tabs.until(job.added)
    for (const id of await taskIds()) {
      const data = await dataAt(paths.record(id))
      const record = decodeRecord(data)
      // Release 0.4 also stores the fields that have their default value.
      expect(split(data).fields).toMatchObject(split(encodeRecord(record)).fields)
      expect(decodeRecord(encodeRecord(record))).toEqual(record)
    }
  })

  test.each([
    ['abc+', { series: 'abc', call: undefined }],
    ['abc', { series: 'abc', waitsForCopy: true, isDebounced: false }],
    ['abc~!-z+', { series: 'abc', isDebounced: true, waitsForCopy: false, call: 35, inputDigest: undefined }],
    ['abc!-0k3-10+', { series: 'abc', waitsForCopy: false, inputDigest: '0k3', call: 36 }],
  ])('reads the nonce %s', (nonce, fields) => {
    expect(decodeNonce(nonce)).toMatchObject(fields)
  })
})
