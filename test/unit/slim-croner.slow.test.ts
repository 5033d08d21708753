import { rolldown } from 'rolldown'
import { expect, test } from 'vitest'
import { UNUSED_OF_CRONER, withoutParts } from '../../scripts/shrink-worker.ts'
import * as whole from '../../src/task-model/records/cron-line.ts'
import { fc } from '../fixtures/fast-check.ts'

async function importSlim(): Promise<typeof whole> {
  const bundle = await rolldown({ input: 'src/task-model/records/cron-line.ts' })
  const { output } = await bundle.generate({ format: 'es' })
  await bundle.close()
  const code = withoutParts(output[0].code, UNUSED_OF_CRONER)
  return import(/* @vite-ignore */ `data:text/javascript,${encodeURIComponent(code)}`)
}

const field = (...own: string[]) =>
  fc.oneof(
    { weight: 8, arbitrary: fc.constantFrom('*', '?', '2', '1,3', '1-5', '*/2', '1-5/2', ...own) },
    { weight: 1, arbitrary: fc.constantFrom('/2', '1/2', '*/0', '*/-', '5-1', '1-/2', '-', '99', 'x') },
  )
const fields = [
  field('30'),
  field('23'),
  field('L', 'LW', '15W', '31'),
  field('mar', 'oct'),
  field('sun', '5L', '1#2', '7'),
]
const cron = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.tuple(fc.constantFrom('', '10 '), fc.tuple(...fields)).map(([s, rest]) => s + rest.join(' ')),
  },
  {
    weight: 1,
    arbitrary: fc.constantFrom(
      '@daily',
      '@reboot',
      '0 0 0 1 1 * 2028',
      '2027-03-28T02:30:00',
      '2027-10-31T02:30:00Z',
      'a:b',
    ),
  },
)
const zone = fc.constantFrom('UTC', 'Europe/Berlin', 'Australia/Lord_Howe', 'Nowhere')
const time = fc.integer({ min: Date.UTC(2026, 0), max: Date.UTC(2029, 0) })

test("the worker's croner finds the same times and errors as the whole one", async () => {
  const slim = await importSlim()
  const outcome = ({ cronAfter, cronBefore }: typeof whole, args: [string, string, number]) => {
    try {
      return [cronAfter(...args), cronBefore(...args)]
    } catch (error) {
      return String(error)
    }
  }
  fc.assert(
    fc.property(fc.tuple(cron, zone, time), (args) => {
      expect(outcome(slim, args)).toEqual(outcome(whole, args))
    }),
    { numRuns: 1000 },
  )
})
