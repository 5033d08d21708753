// @module-tag full
import { expect, test, vi } from 'vitest'
import { processes } from '../../../src/node/index.ts'
import { device } from './node-devices.ts'

test('a child is replaced after an uncaught error or a failure, and only the bad task fails', async () => {
  const queue = (await device()).queue('q')
  const module = new URL('./engine/process-handlers.ts', import.meta.url)
  const onError = vi.fn()
  await queue.worker(processes(module, { execArgv: ['--import', 'tsx'] }), { onError })
  const read = async (input: string): Promise<unknown> => (await queue.add('read', input)).result()
  const first = await read('good')
  expect(await read('unreadable')).toBe(first)
  const second = await read('good')
  await expect(read('poison')).rejects.toThrow('invalid dimensions')
  expect(new Set([first, second, await read('good')]).size).toBe(3)
  expect(onError.mock.calls).toMatchObject([[{ message: 'invalid dimensions' }, { name: 'read', attempt: 0 }]])
  const meta = { at: new Date(5) }
  expect(await (await queue.add('meta', null, { meta })).result()).toEqual(meta)
}, 120_000)

test('the files that a child has returned outlast its replacement after a later item of the job', async () => {
  const queue = (await device()).queue('q')
  await queue.worker(processes(new URL('./engine/process-handlers.ts', import.meta.url)))
  const job = await queue.map('write', [...Array(35).keys()])
  const whole = new Set<number>()
  const read = async (): Promise<void> => {
    for await (const { index, value } of job.results())
      if ((await (value as Blob).text()) === `${index} `.repeat(10_000)) whole.add(index)
  }
  await expect(read()).rejects.toThrow('invalid dimensions')
  expect(whole.size).toBe(34)
}, 120_000)
