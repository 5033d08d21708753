import { expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { withOwnWorker } from '../../../src/keeper/own-worker.ts'
import { fromFile, keepWorkerScript, type MakeWorker, workerFile } from '../../../src/keeper/worker-file.ts'
import { WorkerUnreachable } from '../../../src/tab/worker-host.ts'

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

test('the worker starts from the file if its copy loads and then throws', async () => {
  const fromCopy: MakeWorker = () => fromFile()
  Object.assign(workerFile, { fromCopy, prefersCopy: true })
  const start = async (make: MakeWorker): Promise<MakeWorker> => {
    if (make === fromCopy) throw new KeeperError('WorkerFailed', 'It stopped with an uncaught error.')
    return make
  }
  expect(await withOwnWorker(start)).toBe(fromFile)
})

test("a bundler's loader script does not count as a copy of the worker", async () => {
  const headers = { 'content-type': 'text/javascript' }
  vi.stubGlobal('fetch', async () => new Response("importScripts('chunk.js')", { headers }))
  vi.stubGlobal('Worker', class {})
  vi.stubGlobal('addEventListener', vi.fn())
  Object.assign(workerFile, { fromCopy: null, isInUse: true })
  await keepWorkerScript()
  expect(workerFile).toMatchObject({ fromCopy: null, lacksCopy: true })
})
