import { expect, test } from 'vitest'
import { processes } from '../../../src/node/index.ts'
import { device, WITH_TSX } from './node-devices.ts'

test('a child is replaced after an uncaught error or a failure, and only the bad task fails', async () => {
  const queue = (await device()).queue('q')
  const module = new URL('./engine/process-handlers.ts', import.meta.url)
  await queue.worker(processes(module, { execArgv: WITH_TSX }))
  const read = async (input: string): Promise<unknown> => (await queue.add('read', input)).result()
  const first = await read('good')
  expect(await read('unreadable')).toBe(first)
  const second = await read('good')
  await expect(read('poison')).rejects.toThrow('invalid dimensions')
  expect(new Set([first, second, await read('good')]).size).toBe(3)
}, 120_000)
