import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

const HANDLERS = '/test/browser/pages/wasm-handlers.ts'

test('Web Workers run jobs, and are replaced after a trap or a number of tasks', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'wasm')
  const found = await page.evaluate(async (address) => {
    const start = (): Worker => new Worker(address, { type: 'module' })
    const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
    const queue = window.keeper.queue('q')
    await queue.worker(start)
    const job = await queue.map('predict', numbers(1000), { shared: { model: new Blob(['weights ']) } })
    const sum = await queue.add('sum', undefined, { after: [job] })
    const predictions = await job.result()
    const worn = await queue.map('wear', numbers(26))
    const renewed = window.keeper.queue('renewed')
    await renewed.worker(start, { renewAfter: 2 })
    return {
      predictions: [predictions[0], predictions[999]],
      sum: await sum.result(),
      worn: (await worn.result()).length,
      workers: new Set(await (await renewed.map('who', numbers(4))).result()).size,
    }
  }, HANDLERS)
  expect(found).toEqual({ predictions: ['weights 0 1', '999 1'], sum: 1000, worn: 26, workers: 2 })
})

test('a handler that catches an error which its engine also throws has succeeded', async ({ tabs, complaints }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'caught')
  const texts = await page.evaluate(async (address) => {
    const queue = window.keeper.queue('q')
    await queue.worker(() => new Worker(address, { type: 'module' }))
    return (await queue.map('recognize', ['broken', 'a', 'broken', 'b'])).result()
  }, HANDLERS)
  expect(texts).toEqual(['unreadable', 'a', 'unreadable', 'b'])
  expect(complaints.splice(0).filter((one) => !one.includes('unreadable image'))).toEqual([])
})

test('a handler in a Web Worker neither floods its page, nor hangs, nor is blamed for a missing wasm file', async ({
  tabs,
  complaints,
}) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'faults')
  const found = await page.evaluate(async (address) => {
    let messages = 0
    const start = (): Worker => {
      const worker = new Worker(address, { type: 'module' })
      worker.addEventListener('message', () => messages++)
      return worker
    }
    const queue = window.keeper.queue('q')
    await queue.worker(start, { slots: 2 })
    const stuck = await queue.add('stuck', undefined)
    const flood = await queue.add('flood', undefined)
    await flood.result()
    const { log, progress } = await flood.report()
    const failure = await stuck.result().catch((error) => error.failure)
    const reasons: string[] = []
    for (const name of ['decline', 'load']) {
      const task = await queue.add(name, btoa('/test/browser/pages/blank.html'))
      for await (const { attempt } of task.events()) if (attempt > 0) break
      const { fails, reason } = await task.report()
      reasons.push(`${fails} ${reason}`)
    }
    return { isFlooded: messages > 5000, line: log.at(-1), progress, failure, reasons }
  }, HANDLERS)
  expect(complaints.splice(0)).toEqual([expect.stringContaining('the codec did not load')])
  expect(found).toMatchObject({
    isFlooded: false,
    line: 'line 199999',
    progress: 199_999,
    failure: { name: 'UnhandledRejection', message: 'the codec did not load' },
    reasons: [expect.stringMatching(/^0 .*no GPU/), expect.stringMatching(/^0 .*its code could not be loaded/)],
  })
})
