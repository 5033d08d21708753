// Opens the queues that each release has stored, and finishes their work. scripts/record/trees.ts
// shows what they hold. The sessions of the recorded pages, workers and dispatcher are still open.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { childrenOf } from '../../../src/client/retrying/nodes.ts'
import { taskIds } from '../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { decodeNonce } from '../../../src/task-model/records/nonce.ts'
import { decodeRecord, encodeRecord } from '../../../src/task-model/records/task-record.ts'
import type { AnyTasks, TaskContext } from '../../../src/task-model/task-types.ts'
import type { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { recordedSince } from '../../fixtures/recordings.ts'
import { AgeingTabs, DAY } from './ageing-tabs.ts'
import { numbers } from './executor-tabs.ts'
import { type OpenedPage, photo } from './file-queue-tabs.ts'
import { loadTree } from './tree-recording.ts'

const HOUR = 3_600_000
const OTHER_INPUTS = { code: 'NodeExists', path: 'inputs' }

let tabs: AgeingTabs
let page: OpenedPage

type Queue = TaskQueue<AnyTasks>

const resultOf = (queue: Queue, id: string, name = 'run') => tabs.until(queue.handle(name, id).result())
const stateOf = (queue: Queue, id: string, name = 'run') => tabs.until(queue.handle(name, id).state())
const jobOf = async (queue: Queue, id: string) => (await tabs.until(queue.job(id))) ?? expect.unreachable()
const textsOf = (files: readonly unknown[]) => Promise.all(files.map((file) => (file as Blob).text()))
const childrenAt = (path: string) => tabs.until(childrenOf(page.tab.client, path))
const idsIn = (name: string) => tabs.until(taskIds(page.tab.client, new QueuePaths(name), ''))

async function recordIn(name: string, id: string): Promise<Uint8Array> {
  const { data } = await tabs.until(page.tab.client.getData(new QueuePaths(name).record(id)))
  return data ?? expect.unreachable()
}

/** Starts a worker that returns its inputs, and resolves with the list of those that it has run. */
async function work(queue: Queue): Promise<unknown[]> {
  const runs: unknown[] = []
  await tabs.until(
    queue.worker({ run: (input: unknown) => runs.push(input) && input }, { slots: 1, labels: { gpu: 1 } }),
  )
  return runs
}

/** Resumes an import whose 20 rows have run. Its ledger spares them, whatever its nodes are named. */
async function resumeImport(queue: Queue): Promise<void> {
  const runs = await work(queue)
  const job = await tabs.until(queue.map('run', numbers(30), { id: 'j', batches: false }))
  await tabs.until(job.added.then(() => queue.drained()))
  expect(runs).toEqual(numbers(30).slice(20))
}

/** For each recorded queue: the first release that has it, and what finishes its work. */
const QUEUES: Record<string, readonly [string, (queue: Queue, release: string) => Promise<void>]> = {
  ended: [
    '0.3',
    async (queue) => {
      expect([await resultOf(queue, 'plain'), await resultOf(queue, 'values')]).toEqual([{ n: 1 }, new Map([[1, 2n]])])
      const file = (await resultOf(queue, 'file')) as File
      expect([file.name, await file.text()]).toEqual(['me.jpg', 'pixels'])
      await expect(resultOf(queue, 'failed')).rejects.toThrow('bad input')
      expect(await stateOf(queue, 'cancelled', 'other')).toBe('cancelled')
      await work(queue)
      await tabs.until(queue.handle('run', 'failed').retry())
      expect(await resultOf(queue, 'failed')).toBe('bad')
    },
  ],
  open: [
    '0.3',
    async (queue) => {
      expect((await tabs.until(queue.add('run', 'other', { dedup: { key: 'k' } }))).id).toBe('keyed')
      await work(queue)
      await tabs.until(queue.worker({ join: (_, { after }: TaskContext) => after() }))
      expect(await resultOf(queue, 'values')).toEqual(new Map([[1, 2n]]))
      expect(await textsOf([await resultOf(queue, 'file')])).toEqual(['pixels'])
      expect(await resultOf(queue, 'dependent', 'join')).toEqual(['keyed'])
      expect(await stateOf(queue, 'delayed')).toBe('delayed')
      await tabs.pass(HOUR, 2000)
      expect(await resultOf(queue, 'delayed')).toBe('delayed')
    },
  ],
  running: [
    '0.3',
    async (queue) => {
      await tabs.until(
        queue.worker({ run: (input: unknown, { checkpoint }: TaskContext) => [input, checkpoint ?? null] }),
      )
      expect([await resultOf(queue, 'first'), await resultOf(queue, 'again')]).toEqual([
        ['first', new Set([1])],
        ['again', null],
      ])
    },
  ],
  scheduled: [
    '0.3',
    async (queue) => {
      const runs = await work(queue)
      // The hour has passed while the queue above waited.
      await tabs.until(queue.drained())
      expect(runs).toEqual([new Set(['hourly'])])
    },
  ],
  paused: [
    '0.3',
    async (queue) => {
      const runs = await work(queue)
      await tabs.pass(2000)
      expect([runs, await tabs.until(queue.config())]).toEqual([[], { concurrency: 2, paused: true }])
      await tabs.until(queue.resume())
      expect(await resultOf(queue, 't')).toBe(1)
    },
  ],
  ordered: [
    '0.3',
    async (queue) => {
      const runs = await work(queue)
      await tabs.until(queue.drained())
      expect(runs).toEqual(numbers(30))
    },
  ],
  uncopied: [
    '0.6',
    async (queue) => {
      expect(decodeRecord(await recordIn('uncopied', 't')).waitsForCopy).toBe(false)
      await work(queue)
      expect(await textsOf([await resultOf(queue, 't')])).toEqual(['pixels'])
    },
  ],
  jobs: [
    '0.4',
    async (queue, release) => {
      const { value: listed } = await tabs.until(queue.watchJobs().next())
      expect(listed).toMatchObject([
        { job: { id: 'ended', meta: undefined }, progress: { done: 39, failed: 1 } },
        { job: { id: 'unfinished', meta: undefined }, progress: { open: 60 } },
      ])
      const ended = await jobOf(queue, 'ended')
      const unfinished = await jobOf(queue, 'unfinished')
      expect(await tabs.until(unfinished.shared())).toBe('settings')
      // 0.4 has stored no digests of its inputs.
      const others = numbers(60).map((n) => photo(`other ${n}`))
      if (release !== '0.4')
        await expect(
          tabs.until(queue.map('read', others, { id: 'unfinished', shared: 'settings' })),
        ).rejects.toMatchObject(OTHER_INPUTS)

      await work(queue)
      await tabs.until(
        queue.worker({ read: async (file: File, { shared }: TaskContext) => `${shared} ${await file.text()}` }),
      )
      expect(await tabs.until(unfinished.result())).toEqual(numbers(60).map((n) => `settings ${n}`))
      await tabs.until(ended.retry())
      const results = await tabs.until(ended.result())
      expect(await textsOf(results.splice(35, 1, 35))).toEqual(['pixels'])
      expect(results).toEqual(numbers(40).map((n) => (n === 30 ? 'bad' : n)))
    },
  ],
  'paused-job': [
    '0.9',
    async (queue) => {
      const runs = await work(queue)
      const job = await jobOf(queue, 'j')
      await tabs.pass(2000)
      expect([runs, job.meta, await tabs.until(job.progress())]).toMatchObject([[], 'kept', { open: 40, paused: true }])
      await tabs.until(job.resume())
      expect(await tabs.until(job.result())).toEqual(numbers(40))
    },
  ],
  importing: ['0.4', resumeImport],
  expiring: ['0.7', resumeImport],
  split: [
    '0.6',
    async (queue) => {
      const job = await jobOf(queue, 'j')
      expect(await tabs.until(job.progress())).toMatchObject({ total: 60, open: 59, failed: 1 })
      const render = vi.fn((n: number) => photo(`${n}`))
      await tabs.until(queue.worker({ render }))
      await tabs.until(job.retry())
      expect(await textsOf(await tabs.until(job.result()))).toEqual(numbers(60).map(String))
      expect(render.mock.calls.map(([n]) => n).sort((a, b) => a - b)).toEqual(numbers(60))
    },
  ],
  stopped: [
    '0.6',
    async (queue) => {
      const runs = await work(queue)
      await tabs.pass(2000)
      expect([runs, (await tabs.until(queue.config())).eachGroup]).toMatchObject([[], { stopOnFailure: true }])
      await tabs.until(queue.configure({ eachGroup: { stopOnFailure: false } }))
      expect(await resultOf(queue, 'next')).toBe('next')
    },
  ],
  'half-deleted': [
    '0.4',
    async (queue) => {
      await tabs.until(queue.configure({ keep: 0 }))
      tabs.server.wall += 31 * DAY
      await tabs.settle()
      expect([await tabs.until(queue.jobs()), await idsIn('half-deleted')]).toEqual([[], []])
    },
  ],
}

describe.each(recordedSince('0.3'))('the queues of %s', (release) => {
  const stored = Object.entries(QUEUES).filter(([, [since]]) => recordedSince(since).includes(release))

  beforeEach(async () => {
    tabs = new AgeingTabs()
    loadTree(tabs, release, 'queues')
    page = await tabs.page()
  })
  afterEach(async () => {
    await tabs.close()
    expect(tabs.problems).toEqual([])
  })

  test('open whole, and finish their work', async () => {
    const names = await childrenAt('/tk/q')
    expect(names).toEqual(expect.arrayContaining(stored.map(([name]) => name)))
    if (names.includes('half-deleted')) {
      const { length } = await idsIn('half-deleted')
      expect([length > 1, length < 60]).toEqual([true, true])
    }
    await tabs.dispatch({ depose: true }, 10_000, true)
    await tabs.pass(15_000, 500)
    for (const [name, [, finish]] of stored) await finish(page.another(name), release)
  })

  test('have records that are written back with the same meaning', async () => {
    const headerOf = (data: Uint8Array): object => {
      const end = 4 + new DataView(data.buffer, data.byteOffset).getUint32(0)
      const header = JSON.parse(fromUtf8(data.subarray(4, end)))
      // The last character of an old nonce has no meaning any more.
      return { ...header, nonce: header.nonce.replace(/\+$/, '') }
    }
    for (const [name] of stored) {
      for (const id of await idsIn(name)) {
        const data = await recordIn(name, id)
        const record = decodeRecord(data)
        expect(decodeRecord(encodeRecord(record)), id).toEqual(record)
        // The first releases also store the fields that have their default value.
        expect(headerOf(data), id).toMatchObject(headerOf(encodeRecord(record)))
      }
    }
  })
})

test.each([
  ['abc+', { series: 'abc', call: undefined }],
  ['abc', { series: 'abc', waitsForCopy: true, isDebounced: false }],
  ['abc~!-z+', { series: 'abc', isDebounced: true, waitsForCopy: false, call: 35, inputDigest: undefined }],
  ['abc!-0k3-10+', { series: 'abc', waitsForCopy: false, inputDigest: '0k3', call: 36 }],
])('the stored nonce %s is decoded', (nonce, fields) => {
  expect(decodeNonce(nonce)).toMatchObject(fields)
})
