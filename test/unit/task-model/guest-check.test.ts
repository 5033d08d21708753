// A guest's result is stored only if `check` or a schema has clearly accepted it.
import { expect, test } from 'vitest'
import { guestCheck } from '../../../src/task-model/guest-check.ts'
import type { GuestResult } from '../../../src/task-model/guest-types.ts'
import type { Schemas, StandardSchema } from '../../../src/task-model/schemas.ts'

const NUMBER: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'is no number' }] }),
  },
}
const NONE: Schemas = new Map()

const sent = (name: string, result: unknown): GuestResult => ({
  name,
  input: 144,
  result,
  shared: undefined,
  link: 'a',
  labels: {},
})

test.each([
  ['no schema', NONE],
  ['only a schema for inputs', new Map([['root', { in: NUMBER }]])],
])('serving guests is refused without a check, and with %s', (_, schemas) => {
  const refusal = { code: 'BadArguments', path: 'check', message: expect.stringContaining('check: () => true') }
  expect(() => guestCheck(schemas, undefined)).toThrow(expect.objectContaining(refusal))
})

test('without a check, only the tasks with a schema for results are accepted', async () => {
  const check = guestCheck(new Map([['root', { out: NUMBER }]]), undefined)
  expect(await check(sent('root', 12))).toBe(true)
  await expect(check(sent('root', 'wrong'))).rejects.toThrow(/is no number/)
  await expect(check(sent('other', 12))).rejects.toThrow(/nothing checks the results of other/)
})

test('only the verdict true accepts a result', async () => {
  const judged = (verdict: unknown) => guestCheck(NONE, () => verdict as boolean)(sent('root', 12))
  expect(await Promise.all([true, Promise.resolve(true), false].map(judged))).toEqual([true, true, false])
  for (const verdict of [{ success: false }, { success: true }, 'invalid', [], 1, undefined, null])
    await expect(judged(verdict)).rejects.toThrow(/must return true or false/)
})
