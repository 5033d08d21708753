import { expect, test } from 'vitest'
import { samples } from '../../fixtures/values.ts'
import { children, device } from './node-devices.ts'

test('Dates and non-finite numbers reach a child process and return unchanged, alone and in batches', async () => {
  const queue = (await device()).queue('q')
  await queue.worker(children)
  const values = await samples(60)
  expect(await (await queue.add('echo', values[0])).result()).toEqual(values[0])
  expect(await (await queue.map('echo', values)).result()).toEqual(values)
})
