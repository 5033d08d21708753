// What replacing a runner after each error costs with an engine that leaks, and with a sound one.
// @module-tag full
import { expect, test } from 'vitest'
import { Tabs } from '../../recipes/tabs.ts'
import { ExecutorTabs, numbers } from '../../tasks/executor-tabs.ts'

/**
 * A `large` photo fails once its engine has had 30 calls, and a `bad` one always, with one error.
 */
type Photo = 'small' | 'large' | 'bad'

interface Setting {
  readonly workers?: number
  readonly retry?: number
}

function photosOf(size: number, shares: { readonly large?: number; readonly bad?: number }): Photo[] {
  const { large = 0, bad = 0 } = shares
  const { draw } = new Tabs(1)
  return numbers(size).map(() => {
    const at = draw()
    return at < bad ? 'bad' : at < bad + large ? 'large' : 'small'
  })
}

async function upscale(photos: readonly Photo[], { workers = 1, retry = 0 }: Setting = {}) {
  const tabs = new ExecutorTabs()
  tabs.isInLeadersProcess = true
  tabs.step = 100
  await tabs.dispatch()
  const { queue } = await tabs.page()
  const seen = { loads: 0, badRuns: 0 }
  const engine = () => {
    let calls = 0
    seen.loads++
    const work = (photo: Photo): void => {
      if (photo === 'bad') seen.badRuns++
      if ((++calls > 30 && photo === 'large') || photo === 'bad') throw new RangeError('allocation failed')
    }
    return { work }
  }
  for (const _ of numbers(workers)) await tabs.work('Web Worker', engine)
  const job = await tabs.until(queue.map('work', photos, { retry: retry > 0 ? { max: retry, backoff: 50 } : 0 }))
  await tabs.until(job.added)
  while ((await tabs.until(job.progress())).open > 0) await tabs.pass(2000)
  const failures = await tabs.until(job.failures())
  await tabs.close()
  expect(tabs.problems).toEqual([])
  return { ...seen, goodFailed: failures.filter(({ index }) => photos[index] !== 'bad').length }
}

// An engine fails one photo at most, after 30 calls.
test.each<[string, Setting, number, number]>([
  ['one worker', {}, 0, 9],
  ['two workers', { workers: 2 }, 0, 9],
  ['retries', { retry: 3 }, 0, 0],
  ['bad photos that cause the same error', {}, 0.05, 9],
])('with %s, a leaking engine fails few good photos', async (_, setting, bad, failedMax) => {
  const { goodFailed } = await upscale(photosOf(300, { large: 0.4, bad }), setting)
  expect(goodFailed).toBeLessThanOrEqual(failedMax)
})

test.each([0.05, 0.4, 0.9])('at a share of %d, each bad input runs once and costs one load', async (bad) => {
  const photos = photosOf(200, { bad })
  const count = photos.filter((photo) => photo === 'bad').length
  const { goodFailed, badRuns, loads } = await upscale(photos)
  expect({ goodFailed, badRuns }).toEqual({ goodFailed: 0, badRuns: count })
  expect(loads).toBeLessThanOrEqual(1 + count)
})
