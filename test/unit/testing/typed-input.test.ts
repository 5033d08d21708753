import { afterEach, expect, test } from 'vitest'
import { checkOpenOptions } from '../../../src/keeper/options.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'

const ensemble = new TestEnsemble()
afterEach(async () => {
  await ensemble.close()
})

test.each([
  ['0 12 * * ? *', /AWS/],
  ['0 12 ? * MON *', /AWS/],
  ['0 9, 17 * * *', /comma/],
  ['01.02.2099 09:00', /ambiguous date/],
  ['09:00', /five fields/],
  ['monday', /five fields/],
  ['0 9 0 * *', /day: 0/],
])('the cron line %s is refused with its cause', async (cron, message) => {
  const queue = (await ensemble.open()).queue('q')
  await expect(queue.schedule('one', { cron }, { name: 'x', input: 1 })).rejects.toThrow(message)
})

test.each(['0 0 12 * * ?', '0 12 ? * 1', '@daily', '2099-02-01T09:00'])('the cron line %s is read', async (cron) => {
  const queue = (await ensemble.open()).queue('q')
  await queue.schedule('one', { cron }, { name: 'x', input: 1 })
  expect(await queue.schedules()).toMatchObject([{ times: { cron } }])
})

test('a name that looks like another one gets a warning', async () => {
  const warn = captureWarnings()
  const keeper = await ensemble.open()
  checkOpenOptions({ ensemble: 'notes ' })
  keeper.channel('cafe\u0301')
  keeper.cell('caf\u00e9')
  expect(warn.mock.calls.flat()).toEqual([
    expect.stringContaining('ensemble "notes "'),
    expect.stringContaining('normalize'),
  ])
})
