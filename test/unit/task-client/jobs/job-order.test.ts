// The place of a job's items among the other tasks of an ordered group.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { MapOptions } from '../../../../src/task-client/jobs/job-types.ts'
import { FileQueueTabs, type OpenedPage, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: OpenedPage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  await tabs.dispatch()
  await tabs.until(here.queue.configure({ groups: { g: { ordered: true } } }))
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const add = (input: unknown) => here.another().add('send', input, { group: 'g' })
const map = (inputs: Iterable<unknown> | AsyncIterable<unknown>, options: MapOptions = {}, page = here) =>
  page.queue.map('send', inputs, { group: 'g', ...options })

/** Waits for the calls without a worker, and returns the inputs in the order of their runs. */
async function runs(...calls: Promise<unknown>[]): Promise<string> {
  await tabs.until(Promise.all(calls))
  let sent = ''
  const send = async (input: Blob | string): Promise<void> => {
    sent += input instanceof Blob ? (await input.text())[0] : input
  }
  await tabs.until(here.queue.worker({ send }))
  await tabs.until(here.queue.drained())
  return sent
}

test('collections take their place at the call', async () => {
  tabs.lag = () => tabs.draw() * 100
  const calls = [add(photo('a')), map(['b', photo('c')]), add('d'), map([]), map(new Set('ef')), add('g')]
  expect(await runs(...calls)).toBe('abcdefg')
})

test("an iterator's items take their place as they are read, and it may add tasks itself", async () => {
  async function* inputs(): AsyncGenerator<unknown> {
    await sleep(1000)
    yield photo('b')
    await add('c')
    void add(photo('d'))
    yield 'e'
  }
  const added = map(inputs()).then((job) => job.added)
  expect(await runs(added, add('a'))).toBe('abcde')
})

const LETTERS = 'abcdefghij'.repeat(20)

test('an iterator is asked for its next input only when the previous one is stored', async () => {
  const stop = new AbortController()
  function* inputs(): Generator<string> {
    yield* 'abcdef'
    stop.abort()
  }
  const added = map(inputs(), { signal: stop.signal }).then((job) => job.added)
  expect(await runs(Promise.allSettled([added]))).toBe('abcdef')
})

test('the items of a collection share transactions', async () => {
  tabs.lag = () => 50
  const multi = vi.spyOn(here.tab.client, 'multi')
  await tabs.until(map([...LETTERS]).then((job) => job.added))
  // Two of them write the head.
  expect(multi.mock.calls.length).toBeLessThanOrEqual(5)
  tabs.lag = () => 0
  expect(await runs()).toBe(LETTERS)
})

test('a collection gives up its place when it must wait for readAhead', async () => {
  expect(await runs(map([...'abde'], { readAhead: 2 }), add('c'))).toBe('abcde')
})

test('a collection gives up its place when it must wait for maxPending', async () => {
  // The head of the job counts too.
  await tabs.until(here.queue.configure({ maxPending: 3 }))
  expect(await runs(map([...'abde']), add('c'))).toBe('abcde')
})

test('a collection gives up its place when it must wait for room', async () => {
  tabs.browser.store.free = 0
  const job = await tabs.until(map([photo()]))
  await tabs.until(add('a'), 2000)
  expect((await tabs.until(job.progress())).inputs).toBe('adding')
})

test('a collection gives up its place while another page adds the same job', async () => {
  async function* inputs(): AsyncGenerator<string> {
    await sleep(5000)
    yield 'b'
  }
  await tabs.until(map(inputs(), { id: 'job' }, await tabs.page()))
  const job = map(['b'], { id: 'job' })
  await tabs.until(add('a'), 2000)
  expect(await runs(job.then(({ added }) => added))).toBe('ab')
})

test('a job that is refused, aborted or cancelled leaves its place', async () => {
  await tabs.until(here.queue.map('other', [], { id: 'taken' }))
  const stop = new AbortController()
  const codes = [map(['x'], { id: 'taken' }), map(['x'], { signal: stop.signal })].map((call) =>
    call.catch(({ code }) => code),
  )
  stop.abort()
  const cancelled = map([...'x'.repeat(50)]).then((job) => job.cancel())
  expect(await runs(cancelled, add('a'))).toBe('a')
  expect(await Promise.all(codes)).toEqual(['NodeExists', 'Aborted'])
})

test('calls keep their order directly after the group has been configured as ordered', async () => {
  const { queue } = here
  await tabs.until(queue.add('send', 'a', { group: 'h' }))
  await tabs.until(here.another().configure({ eachGroup: { ordered: true } }))
  expect(await runs(...[photo('b'), 'c'].map((input) => queue.add('send', input, { group: 'h' })))).toBe('abc')
})
