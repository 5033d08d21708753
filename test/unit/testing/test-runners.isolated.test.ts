import { Window } from 'happy-dom'
import { afterEach, expect, test, vi } from 'vitest'
import { TestEnsemble } from '../../../src/testing/index.ts'

const ensemble = new TestEnsemble()
afterEach(async () => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  await ensemble.close()
})

test("a task is added while Jest's fake timers also hold back microtasks", async () => {
  const queue = (await ensemble.open()).queue('jobs')
  await queue.worker({ double: (n: number) => n * 2 })
  vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval', 'Date', 'queueMicrotask'] })
  const task = await queue.add('double', 21)
  await vi.advanceTimersByTimeAsync(2000)
  expect(await task.result()).toBe(42)
})

test('a task accepts a happy-dom File, whose objects do not expose their type', async () => {
  const { Blob, File } = new Window()
  vi.stubGlobal('Blob', Blob)
  vi.stubGlobal('File', File)
  const queue = (await ensemble.open()).queue('jobs')
  await queue.worker({ read: async (file: globalThis.File) => [file.name, await file.text()] })
  const task = await queue.add('read', new globalThis.File(['pixels'], 'me.jpg'))
  expect(await task.result()).toEqual(['me.jpg', 'pixels'])
})
