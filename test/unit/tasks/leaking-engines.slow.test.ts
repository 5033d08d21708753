// Compares today's rules for harmless errors with those of release 0.7, for which every error
// counts.
import { expect, test } from 'vitest'
import { RELEASE_0_7, type Release, TODAY } from '../../simulation/tasks/releases.ts'
import { Tabs } from '../recipes/tabs.ts'
import { ExecutorTabs, numbers } from './executor-tabs.ts'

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

async function upscale(photos: readonly Photo[], release: Release, { workers = 1, retry = 0 }: Setting = {}) {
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
  for (const _ of numbers(workers)) await tabs.work('Web Worker', engine, { release })
  const job = await tabs.until(queue.map('work', photos, { retry: retry > 0 ? { max: retry, backoff: 50 } : 0 }))
  await tabs.until(job.added)
  while ((await tabs.until(job.progress())).open > 0) await tabs.pass(2000)
  const failures = await tabs.until(job.failures())
  await tabs.close()
  expect(tabs.problems).toEqual([])
  return { ...seen, goodFailed: failures.filter(({ index }) => photos[index] !== 'bad').length }
}

test.each<[string, Setting, number]>([
  ['one worker', {}, 0],
  ['two workers', { workers: 2 }, 0],
  ['retries', { retry: 3 }, 0],
  ['bad photos that cause the same error', {}, 0.05],
])('with %s, a leaking engine fails few more good photos than in 0.7', async (_, setting, bad) => {
  const photos = photosOf(300, { large: 0.4, bad })
  const before = await upscale(photos, RELEASE_0_7, setting)
  const today = await upscale(photos, TODAY, setting)
  expect(today.goodFailed).toBeLessThanOrEqual(2 * before.goodFailed + 4)
})

test.each([0.05, 0.4, 0.9])(
  'a sound engine runs no more bad inputs twice than in 0.7, at a share of %f',
  async (bad) => {
    const photos = photosOf(200, { bad })
    const before = await upscale(photos, RELEASE_0_7)
    const today = await upscale(photos, TODAY)
    expect(today.goodFailed).toBe(0)
    expect(today.badRuns).toBeLessThanOrEqual(before.badRuns)
    expect(today.loads).toBeLessThanOrEqual(Math.max(2, before.loads / 2))
  },
)
