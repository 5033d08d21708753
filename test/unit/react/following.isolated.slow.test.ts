// @module-tag full
import { act } from 'react'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Batch } from '../../../src/index.ts'
import { useBatch, useJob, useTask, useTasks, useWorker } from '../../../src/react/index.ts'
import { StoredJob } from '../../../src/task-client/jobs/job.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { Stage } from './stage.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
afterEach(() => void vi.useRealTimers().restoreAllMocks())

/** Advances the ensemble's clock and the hooks' own timers. */
async function settle(stage: Stage): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await act(async () => void vi.advanceTimersByTime(1000))
    await stage.pass(1500)
  }
}

/** Returns what the hooks show, without the texts that depend on when they were read. */
function useEverything(batch: Batch<unknown>) {
  const shown = {
    job: useJob('q', 'import'),
    bar: useJob('q', 'import', { results: false }),
    task: useTask('q', 'single'),
    failed: useTasks('q', { state: 'failed' }),
    batch: useBatch(batch),
  }
  return JSON.parse(
    JSON.stringify(shown, (key, value) => (key === 'error' ? value?.code : key === 'reason' ? null : value)),
  )
}

const STEPS = [
  'mount',
  'start',
  'startHalf',
  'add',
  'retry',
  'repair',
  'cancel',
  'delete',
  'replace',
  'reuse',
  'pause',
  'resume',
  'expire',
] as const

async function play(steps: readonly (typeof STEPS)[number][]): Promise<void> {
  const stage = new Stage()
  await stage.tabs.dispatch()
  const owner = await stage.keeper()
  const queue = owner.queue('q')
  let isBroken = true
  let runs = 0
  await stage.until(
    queue.worker({
      work: (n: number) => (n === 1 && isBroken ? Promise.reject(new Error('broken')) : `${n} ${++runs}`),
    }),
  )
  const batch = await stage.until(queue.addAll([0, 1].map((input) => ({ name: 'work', input }))))
  // Hooks of one keeper share their state, so each mount has a keeper of its own.
  const mount = async () => {
    const keeper = await stage.keeper()
    return { keeper, page: await stage.show(keeper, useEverything, batch) }
  }
  const mounted = [await mount()]
  function* half(): Generator<number> {
    yield* [0, 1]
    throw new Error('no more')
  }
  const start = async (inputs: Iterable<number> = [0, 1, 2, 3]) =>
    (await queue.map('work', inputs, { id: 'import' })).added
  const remove = async () => (await queue.job('import'))?.delete()
  const actions = {
    start,
    startHalf: () => start(half()),
    add: () => queue.add('work', 1, { id: 'single' }),
    async retry() {
      for await (const { id } of queue.tasks({ state: 'failed' })) await queue.handle('work', id).retry()
    },
    async repair() {
      isBroken = false
    },
    cancel: async () => (await queue.job('import'))?.cancel(),
    delete: remove,
    replace: () => remove().then(() => start()),
    async reuse() {
      if ((await queue.handle('work', 'single').report()).state !== 'done') return
      // This does what the queue's retention does.
      await owner.delete(new QueuePaths('q').record('single'))
      await queue.add('work', 2, { id: 'single' })
    },
    pause: () => queue.pause(),
    resume: () => queue.resume(),
    expire: async () => mounted[0]?.keeper.tab.expire(),
  }
  for (const step of steps) {
    if (step === 'mount') mounted.push(await mount())
    // Some steps are refused in some states, such as adding to a cancelled job.
    else await stage.until(Promise.allSettled([actions[step]()]))
    await stage.pass(step === 'expire' ? 15_000 : 300)
  }
  await settle(stage)
  const fresh = await mount()
  await settle(stage)
  for (const { page } of mounted) expect(page.now).toEqual(fresh.page.now)
  for (const { page } of [...mounted, fresh]) await page.unmount()
  await stage.close()
}

test('after any steps, a mounted hook shows what a fresh one would', async () => {
  await fc.assert(fc.property(fc.array(fc.constantFrom(...STEPS), { minLength: 4, maxLength: 14 }), play), {
    numRuns: cases({ ci: 12, nightly: 30 }),
    examples: [
      [['start', 'add', 'repair', 'retry']],
      [['start', 'add', 'pause', 'retry']],
      [['repair', 'startHalf', 'start', 'replace']],
      [['repair', 'add', 'reuse']],
    ],
  })
})

test('a progress bar reads no results, and a worker runs the latest handler until it unmounts', async () => {
  const stage = new Stage()
  await stage.tabs.dispatch()
  const keeper = await stage.keeper()
  const queue = keeper.queue('q')
  const reads = vi.spyOn(StoredJob.prototype, 'results')
  const bar = await stage.show(keeper, () => useJob('q', 'import', { results: false }))
  const page = await stage.show(
    keeper,
    (factor: number) => useWorker('q', { scale: (n: number) => (n > 0 ? factor * n : new Promise(() => undefined)) }),
    2,
  )
  const { worker } = page.now
  await page.rerender(3)
  expect(page.now.worker).toBe(worker)
  expect(await stage.until(queue.map('scale', [1, 2], { id: 'import' }).then((job) => job.result()))).toEqual([3, 6])
  const endless = await stage.until(queue.add('scale', 0))
  await settle(stage)
  expect(bar.now).toMatchObject({ progress: { done: 2 }, results: [] })
  expect(reads).not.toHaveBeenCalled()
  const workers = async () => (await stage.until(keeper.getChildren('/tk/q/q/w'))).children
  expect(await workers()).toHaveLength(1)
  await page.unmount()
  await settle(stage)
  expect(await workers()).toEqual([])
  expect(await stage.until(endless.report())).toMatchObject({ state: 'waiting', crashes: 0 })
  await stage.until(queue.job('import').then((job) => job?.delete()))
  await stage.until(queue.map('scale', [1], { id: 'import' }))
  await stage.pass()
  await settle(stage)
  expect(bar.now.reason).toMatch(/worker/)
  await stage.close()
})

test('a job shows the failure that stops its group only until that task is deleted', async () => {
  const stage = new Stage()
  await stage.tabs.dispatch()
  const keeper = await stage.keeper()
  const queue = keeper.queue('q')
  await stage.until(queue.configure({ eachGroup: { ordered: true } }))
  await stage.until(queue.worker({ save: () => Promise.reject(new Error('refused')) }))
  const draft = await stage.until(queue.add('save', 0, { group: 'doc' }))
  await stage.until(queue.map('print', [1, 2], { id: 'pages', group: 'doc' }))
  const page = await stage.show(keeper, () => useJob('q', 'pages'))
  await settle(stage)
  expect(page.now).toMatchObject({ progress: { open: 2 }, error: { code: 'GroupStopped' } })
  await stage.until(draft.delete())
  await settle(stage)
  expect(page.now).toMatchObject({ error: null, reason: expect.stringMatching(/worker/) })
  await page.unmount()
  await stage.close()
})
