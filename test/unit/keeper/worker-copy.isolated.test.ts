import { expect, test } from 'vitest'
import { withOwnWorker } from '../../../src/keeper/own-worker.ts'
import { WorkerUnreachable } from '../../../src/keeper/tab/worker-host.ts'
import { fromFile, type MakeWorker, workerFile } from '../../../src/keeper/worker-file.ts'

test('after a freeze, the worker starts from its copy, and from the file only if the copy is forbidden', async () => {
  const fromCopy: MakeWorker = () => fromFile()
  Object.assign(workerFile, { fromCopy, prefersCopy: true })
  expect(await withOwnWorker(async (make) => make)).toBe(fromCopy)
  const underPolicy = async (make: MakeWorker): Promise<MakeWorker> => {
    if (make === fromCopy) throw new WorkerUnreachable('forbidden')
    return make
  }
  expect(await withOwnWorker(underPolicy)).toBe(fromFile)
})
