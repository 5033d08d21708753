// Further devices never make a job worse, in virtual time.
// @module-tag full
import { expect, test } from 'vitest'
import { reportCost } from '../../fixtures/costs.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { expectedOf, Household, LAPTOP } from '../../simulation/devices/household.ts'
import { compare, SCENE, type Scene } from '../../simulation/devices/scenes.ts'

/** The estimate follows the scheduler closely, so a job may take this many times as long. */
const MARGIN = 1.5

async function check(scene: Scene): ReturnType<typeof compare> {
  const found = await compare(scene)
  expect(found.alone.results).toEqual(expectedOf(scene.work))
  expect(found.together.results).toEqual(found.alone.results)
  expect(found.together.took).toBeLessThanOrEqual(MARGIN * found.bound)
  reportCost('the milliseconds of a job', found.together.took, found.bound, scene)
  return found
}

const PHOTOS = { items: 24, inputBytes: 600_000, resultBytes: 200_000, ms: 700 }
const PHONE = { role: 'working', speed: 1, mbit: 2, space: 1e9, fate: 'staying', when: 0 } as const

test('a job has the same results beside other devices, within the bound', { timeout: 1_800_000 }, async () => {
  const property = fc.property(SCENE, async (scene) => void (await check(scene)))
  await fc.assert(property, { numRuns: cases({ ci: 16, nightly: 300 }), endOnFailure: true })
})

test.each([
  ['an idle phone on a slow line', PHOTOS, { role: 'idle' }],
  ['a phone without space', PHOTOS, { space: 0, mbit: 50 }],
  ['a phone that takes long to return a result', { ...PHOTOS, inputBytes: 0, resultBytes: 600_000 }, { mbit: 1 }],
] as const)('%s costs no more than 15 %', async (_, work, phone) => {
  const { alone, together } = await check({ work, visitors: [{ ...PHONE, ...phone }] })
  expect(together.took / alone.took).toBeLessThan(1.15)
})

test('a phone without space for results does not run one item after the other in vain', async () => {
  const { together } = await check({ work: { ...PHOTOS, inputBytes: 0 }, visitors: [{ ...PHONE, space: 0 }] })
  expect(together.runs[1]).toBeLessThanOrEqual(2)
})

test('a guest on a slow line gets no further item that it would return too late', async () => {
  const work = { items: 36, inputBytes: 1_200_000, resultBytes: 5000, ms: 20 }
  const { together } = await check({ work, visitors: [{ ...PHONE, role: 'guest', mbit: 8 }] })
  expect(together.runs[1]).toBeLessThanOrEqual(2)
})

test('a new guest on a slow line holds up a short job by at most two results', async () => {
  const visitors = [1, 8].map((mbit) => ({ ...PHONE, role: 'guest', speed: 0.3, mbit }) as const)
  const { together } = await check({ work: { items: 12, inputBytes: 30_000, resultBytes: 600_000, ms: 150 }, visitors })
  expect(together.runs[1]).toBeLessThanOrEqual(2)
})

test('a guest that vanishes during the extra run of a vanished guest does not hold up the job', async () => {
  const guest = { ...PHONE, role: 'guest', speed: 0.1, fate: 'closing' } as const
  const visitors = [
    { ...guest, mbit: 1, space: 2e6, when: 0.1 },
    { ...guest, mbit: 50, when: 0.7 },
  ]
  await check({ work: { items: 38, inputBytes: 200_000, resultBytes: 600_000, ms: 700 }, visitors })
})

test.each([
  [9, 2, 'sleeping'],
  [9, 2, 'staying'],
  [36, 1, 'staying'],
] as const)("a vanished guest's item does not wait for full phones: %i items, %i %s", async (items, count, fate) => {
  const full = { ...PHONE, space: 0, fate, when: 0.7 }
  const phones = [
    { ...full, speed: 0.3, mbit: 1 },
    { ...full, speed: 0.1, mbit: 50 },
  ].slice(0, count)
  const guest = { ...PHONE, role: 'guest', speed: 0.3, mbit: 1, fate: 'closing', when: 0.1 } as const
  const work = { items, inputBytes: 30_000, resultBytes: 0, ms: 2000 }
  await check({ work, visitors: [...phones, guest] })
})

const IDLE_LAPTOP = { ...LAPTOP, role: 'idle' } as const
const FULL_PHONE = { ...IDLE_LAPTOP, space: 0 } as const
const GUEST = { ...LAPTOP, role: 'guest' } as const

test("a full phone's extra runs leave some for a guest", async () => {
  const work = { items: 2, inputBytes: 30_000, resultBytes: 0, ms: 10_000 }
  const household = await Household.open(work, [IDLE_LAPTOP, FULL_PHONE, GUEST, GUEST])
  const began = household.now
  const job = await household.map()
  await household.pass(1000)
  household.lose(2)
  await household.pool.until(household.work(1))
  const { results, lastAt } = await household.read(job)
  expect(results).toEqual(expectedOf(work))
  expect(lastAt - began).toBeLessThan(3 * work.ms)
})

test("full phones that join late do not delay a laptop's next extra run", async () => {
  const gapsBeside = async (phones: number): Promise<number[]> => {
    const work = { items: 1, inputBytes: 30_000, resultBytes: 0, ms: 2000 }
    const household = await Household.open(work, [IDLE_LAPTOP, GUEST, ...Array(phones).fill(FULL_PHONE)])
    await household.map()
    await household.pass(800)
    household.lose(1)
    const starts: number[] = []
    const fail = (): never => {
      starts.push(household.now)
      throw new Error('The handler fails.')
    }
    await household.pool.until(household.queueAt(0).worker({ work: fail }))
    await household.pass(12_000)
    for (let at = 2; at < 2 + phones; at++) await household.pool.until(household.work(at))
    await household.pass(30_000)
    return starts.slice(1).map((start, at) => Math.round((start - (starts[at] as number)) / 1000))
  }
  expect(await gapsBeside(0)).toEqual([1, 2, 4, 8, 16])
  expect(await gapsBeside(3)).toEqual([1, 2, 4, 8, 16])
})

test('an equal device on a fast line nearly halves the time', async () => {
  const { alone, together } = await check({ work: { ...PHOTOS, items: 40 }, visitors: [{ ...PHONE, mbit: 50 }] })
  expect(together.took / alone.took).toBeLessThan(0.6)
})
