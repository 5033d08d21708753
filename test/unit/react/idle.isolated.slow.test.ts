import { act } from 'react'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { useBatch, useJob, useTask, useTasks } from '../../../src/react/index.ts'
import { countRequests } from '../tasks/counted-requests.ts'
import { Stage } from './stage.ts'

let stage: Stage
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  stage = new Stage()
  await stage.tabs.dispatch()
})
afterEach(async () => {
  await stage.close()
  vi.useRealTimers()
})

/** Advances the ensemble's clock and the hooks' own timers. */
async function pass(seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left--) {
    await act(async () => void vi.advanceTimersByTime(1000))
    await stage.pass(1000)
  }
}

test('hooks share one scan, make no request while nothing changes, and then show a change', async () => {
  const queue = (await stage.keeper()).queue('q')
  await stage.until(queue.configure({ eachGroup: { ordered: true } }))
  const items = Array.from({ length: 200 }, (_, n) => ({ name: 'send', input: n, options: { id: `t${n}` } }))
  await stage.until(queue.addAll(items))
  await stage.until(queue.map('send', [1, 2], { id: 'job' }).then((job) => job.added))
  const keeper = await stage.keeper()
  const requests = countRequests(keeper.tab.client)
  const page = await stage.show(keeper, () => [
    useTask('q', 't5').report?.reason,
    useTask('q', 't6').report?.reason,
    useTasks('q', { order: 'added', limit: 3 }).tasks.at(-1)?.reason,
    useJob('q', 'job').reason,
  ])
  // After ten seconds, the wait for the job has looked once whether it only lacks a worker.
  await pass(12)
  expect(page.now).toEqual(Array(4).fill(expect.stringContaining('behind t0')))
  expect(requests().filter((one) => one.endsWith('/t150'))).toHaveLength(1)
  await pass(40)
  expect(requests()).toEqual([])
  await stage.until(queue.handle('send', 't0').delete())
  await pass(1)
  expect(page.now).toEqual(Array(4).fill(expect.stringContaining('behind t1')))
  expect(requests().filter((one) => one.endsWith('/t150'))).toEqual([])
})

test('hooks follow ids that are no names of znodes', async () => {
  const [id, jobId, batchId] = ['Größe (1).pdf', 'Größe (2).pdf', 'Größe (3).pdf']
  const keeper = await stage.keeper()
  const queue = keeper.queue('q')
  let isBroken = true
  await stage.until(queue.worker({ send: (n: number) => (n === 0 && isBroken ? Promise.reject(new Error('no')) : n) }))
  const batch = await stage.until(queue.addAll([{ name: 'send', input: 0, options: { id: batchId } }]))
  const page = await stage.show(keeper, () => ({
    task: useTask('q', id).result,
    job: useJob('q', jobId).results,
    batch: useBatch(batch).results,
  }))
  await pass(1)
  const task = await stage.until(queue.add('send', 1, { id }))
  const job = await stage.until(queue.map('send', [2], { id: jobId }))
  isBroken = false
  await stage.until(queue.handle('send', batchId).retry())
  await pass(2)
  expect(page.now).toEqual({ task: 1, job: [2], batch: [0] })
  await stage.until(Promise.all([task.delete(), job.delete()]))
  await stage.until(queue.add('send', 3, { id }))
  await pass(2)
  expect(page.now).toEqual({ task: 3, job: [], batch: [0] })
})
