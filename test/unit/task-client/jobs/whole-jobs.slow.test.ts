// The rules by which retention keeps and deletes a job as a whole.

import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import type { TaskContext } from '../../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { AgeingTabs, DAY, Gate } from '../../tasks/ageing-tabs.ts'
import { numbers } from '../../tasks/executor-tabs.ts'
import { type FilePage, photo } from '../../tasks/file-queue-tabs.ts'
import { loadTree } from '../../tasks/tree-recording.ts'

let tabs: AgeingTabs
let here: FilePage
let gate: Gate

async function run(input: unknown): Promise<unknown> {
  if (input === 'bad') throw new Error('bad input')
  if (input === 'slow' || input instanceof File) await gate.promise
  return input === 'file' ? photo() : input
}

async function map(inputs: Iterable<unknown>, options: MapOptions = {}, { queue } = here) {
  const job = await tabs.until(queue.map('run', inputs, { id: 'j', retry: { max: 0 }, ...options }))
  await tabs.pass(1000)
  return job
}

async function openGate(): Promise<void> {
  gate.resolve()
  await tabs.pass(1000)
}

/** Resolves with whether the job exists, and with the number of its parts. */
const stored = async (): Promise<[boolean, number]> => [
  (await tabs.until(here.queue.job('j'))) !== null,
  (await tabs.partsOf(here, 'j')).length,
]

describe.each(['the leader', 'a page'])('with a dispatcher in %s', (place) => {
  beforeEach(async () => {
    tabs = new AgeingTabs()
    tabs.isInLeadersProcess = place === 'the leader'
    gate = new Gate()
    here = await tabs.page()
    await tabs.until(here.queue.configure({ keep: 0 }))
    await tabs.until(here.queue.worker({ run }, { slots: 4 }))
    await tabs.visitAfter(0)
  })

  /** Replaces the pages with one that opens a recording. No dispatcher runs yet. */
  async function reopen(release: string, scene: string): Promise<void> {
    await tabs.close()
    tabs = new AgeingTabs()
    tabs.isInLeadersProcess = place === 'the leader'
    loadTree(tabs, release, scene)
    here = await tabs.page()
  }

  afterEach(async () => {
    await tabs.close()
    expect(tabs.problems).toEqual([])
  })

  test('a job stays while an item is open, and for keepFor after that, and then its id is free', async () => {
    await map([1, 'file', 'slow'], { shared: photo() })
    await tabs.visitAfter(100)
    await openGate()
    await tabs.visitAfter(6.9)
    expect([await stored(), await tabs.countFiles(here)]).toEqual([[true, 3], 2])
    await tabs.visitAfter(0.1)
    expect([await stored(), await tabs.countFiles(here)]).toEqual([[false, 0], 0])
    expect(await tabs.until((await map([7])).result())).toEqual([7])
  })

  test('a job stays until the limits reach its head or a result, but not only a failure', async () => {
    await tabs.until(here.queue.configure({ keep: 3, keepFailed: 0 }))
    await map([1, 2, 'bad'])
    await tabs.visitAfter(400)
    expect(await stored()).toEqual([true, 3])
    await tabs.until(here.queue.add('run', 1))
    await tabs.settle()
    expect(await stored()).toEqual([false, 0])
  })

  test('a job of which 0.7 has deleted only a failure stays', async () => {
    // The job had three items, and the queue has keep: 100 and keepFailed: 0.
    await reopen('0.7', 'job-without-failure')
    await tabs.visitAfter(0)
    expect(await stored()).toEqual([true, 2])
  })

  test('raising keep saves a job that had exceeded it', async () => {
    await map([1, 2, 'bad'])
    await tabs.visitAfter(8)
    await tabs.until(here.queue.configure({ keep: 100, keepFailed: 0 }))
    await tabs.settle()
    expect(await stored()).toEqual([true, 3])
  })

  test.each([
    ['today', 'collection', 3],
    ['today', 'iterator', 1],
    ['0.8', 'collection', 3],
    ['0.8', 'iterator', 1],
    ['0.7', 'collection', 3],
    // A head of 0.7 does not record that it had an iterator.
    ['0.7', 'iterator', 3],
  ])(
    'of an incomplete job of %s with the %s as its source, %i of three old items stay',
    async (release, kind, left) => {
      const inputs = [1, 2, 'slow', 4]
      if (release === 'today') await map(kind === 'collection' ? inputs : inputs.values(), { readAhead: 1 })
      else await reopen(release, `open-${kind}`)
      await tabs.visitAfter(8)
      expect(await stored()).toEqual([true, left])
    },
  )

  test('an interrupted job over a collection keeps its results for its 30 days', async () => {
    await map([1, 2, () => 'cannot be sent'])
    await tabs.visitAfter(29)
    expect(await stored()).toEqual([true, 2])
    await tabs.visitAfter(1)
    expect(await stored()).toEqual([false, 0])
  })

  test('a job with a short keepFor loses old items only while it runs', async () => {
    await map([1, 2, 'slow'], { keepFor: DAY })
    await tabs.visitAfter(2)
    await openGate()
    await tabs.visitAfter(0.9)
    expect(await stored()).toEqual([true, 1])
    await tabs.visitAfter(0.1)
    expect(await stored()).toEqual([false, 0])
  })

  test('a dependent task gets all results, however short keepFor is', async () => {
    const job = await map([1, 2, 'slow'], { keepFor: 0 })
    const task = await tabs.until(here.queue.add('join', 0, { after: [job] }))
    await tabs.visitAfter(1)
    await openGate()
    await tabs.visitAfter(100)
    await tabs.until(here.queue.worker({ join: (_, { after }: TaskContext) => after() }))
    expect(await tabs.until(task.result())).toEqual([[1, 2, 'slow']])
    await tabs.settle()
    expect(await stored()).toEqual([false, 0])
  })

  test('a task that depends on one item keeps the job', async () => {
    await map([1, 2])
    await tabs.until(here.queue.add('other', 0, { after: (await tabs.partsOf(here, 'j')).slice(1) }))
    await tabs.visitAfter(100)
    expect(await stored()).toEqual([true, 2])
  })

  test.each([
    ['is within keepFailed', {}],
    ['stops a group', { keepFailed: 0, eachGroup: { ordered: true, stopOnFailure: true } }],
  ])('a job stays while an item %s', async (_, config) => {
    await tabs.until(here.queue.configure({ keep: 0, ...config }))
    await map([1, 2, 'bad'], { group: 'g' })
    await tabs.visitAfter(100)
    expect(await stored()).toEqual([true, 3])
    await tabs.until(here.queue.configure({ keep: 0, keepFailed: 0, eachGroup: undefined }))
    await tabs.settle()
    expect(await stored()).toEqual([false, 0])
  })

  test('a recurring job starts again keepFor after it was added, and is readable until then', async () => {
    const first = await map(['slow'], { keepFor: DAY })
    await tabs.visitAfter(0.8)
    await openGate()
    await tabs.visitAfter(0.3)
    expect(await tabs.until(first.result())).toEqual(['slow'])
    expect(await tabs.until((await map([7], { keepFor: DAY })).result())).toEqual([7])
  })

  test('a recurring job starts again although a failed item has kept it', async () => {
    await map(['file', 'bad'], { keepFor: DAY, shared: photo() })
    await tabs.visitAfter(0.9)
    await expect(map([7], { shared: photo() })).rejects.toMatchObject({ code: 'NodeExists' })
    await tabs.visitAfter(0.1)
    expect(await stored()).toEqual([true, 2])
    expect(await tabs.until((await map([7], { keepFor: DAY })).result())).toEqual([7])
    await tabs.visitAfter(1)
    expect([await stored(), await tabs.countFiles(here)]).toEqual([[false, 1], 0])
  })

  test('other inputs replace a job that only a failed item keeps, every month', async () => {
    const warning = captureWarnings()
    await map(['file', 'bad'], { shared: 0 })
    for (const month of [1, 2]) {
      await tabs.visitAfter(6.9)
      await expect(map([month, 'bad'], { shared: month })).rejects.toMatchObject({ code: 'NodeExists' })
      await tabs.visitAfter(24)
      const job = await map([month, 'bad'], { shared: month })
      expect((await tabs.until(job.results().next())).value).toMatchObject({ value: month })
    }
    await tabs.visitAfter(1)
    // The failed items of the replaced jobs stay as dead letters.
    expect([await stored(), await tabs.countFiles(here)]).toEqual([[true, 4], 0])
    expect(warning).not.toHaveBeenCalled()
  })

  test('until then it stays whole, and the same inputs resume it in another page', async () => {
    await map(['file', 'bad'])
    await tabs.visitAfter(400)
    const parts = await tabs.partsOf(here, 'j')
    const job = await map(['file', 'bad'], {}, await tabs.page())
    expect(await tabs.until(job.progress())).toMatchObject({ done: 1, failed: 1 })
    await tabs.visitAfter(1)
    expect([await tabs.partsOf(here, 'j'), await tabs.countFiles(here)]).toEqual([parts, 1])
  })

  test('two pages that replace such a job share the new one, also under another name', async () => {
    await map([1, 'bad'])
    await tabs.visitAfter(31)
    const other = vi.fn((input: unknown) => input)
    await tabs.until(here.queue.worker({ other }))
    const results = [here, await tabs.page()].map(async ({ queue }) => {
      const job = await queue.map('other', [7], { id: 'j' })
      return job.result()
    })
    expect(await tabs.until(Promise.all(results))).toEqual([[7], [7]])
    expect(other).toHaveBeenCalledOnce()
  })

  test.each([
    ["is within the queue's limits", { keep: 100 }],
    ['stops a group', { keep: 0, eachGroup: { ordered: true, stopOnFailure: true } }],
  ])('other inputs do not replace a job with a failed item that %s', async (_, config) => {
    await tabs.until(here.queue.configure(config))
    await map([1, 'bad'], { group: 'g' })
    await tabs.visitAfter(400)
    await expect(map([7])).rejects.toMatchObject({ code: 'NodeExists' })
  })

  test('a cancelled job in a quiet queue frees its input files, and keeps its results', async () => {
    await tabs.until(here.queue.configure({ keep: undefined }))
    await tabs.until((await map([1, photo()])).cancel())
    await openGate()
    await tabs.visitAfter(8)
    expect([await stored(), await tabs.countFiles(here)]).toEqual([[true, 1], 0])
  })

  test('a loop that began just before the deletion gets its files', async () => {
    await tabs.until(here.queue.configure({ keep: 100 }))
    const job = await map(Array(16).fill('file'))
    await tabs.visitAfter(8)
    const results = job.results()
    await tabs.until(Promise.all([results.next(), here.queue.configure({ keep: 0 })]))
    await tabs.settle()
    await tabs.countFiles(here)
    for (const _ of numbers(15)) expect((await tabs.until(results.next())).value?.value).toBeInstanceOf(File)
  })

  test('a job goes when the disk takes nothing but deletions', async () => {
    await map(numbers(5), { keepFor: 0 })
    tabs.server.server.limitWrites(
      (_, growth) => growth() === 'deleting',
      () => true,
    )
    await tabs.settle()
    expect(await stored()).toEqual([false, 0])
  })

  test.each([
    ['its head', 'job-without-head', false],
    ['results', 'job-without-results', true],
  ])('a job of which 0.7 has deleted %s goes, though the rest is within the limits', async (_, scene, hasHead) => {
    // The job had six items with files, and the queue has keep: 3.
    await reopen('0.7', scene)
    expect(await stored()).toEqual([hasHead, hasHead ? 2 : 3])
    await tabs.visitAfter(0)
    expect([await stored(), await tabs.countFiles(here)]).toEqual([[false, 0], 0])
  })
})
