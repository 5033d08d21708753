// Among a keeper's overlapping calls that replace each other, the last one wins, although it may be
// stored before the others.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import type { AddOptions } from '../../../../src/task-model/task-types.ts'
import { SharedFile } from '../../../../src/task-model/values/shared-file.ts'
import { FileQueueTabs, type OpenedPage, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: OpenedPage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))

/** Starts a dispatcher and a worker. Returns the list that gets the beginning of each input. */
async function work(): Promise<string[]> {
  await tabs.dispatch()
  const { queue } = await tabs.page()
  const sent: string[] = []
  const send = async (input: Blob | string) =>
    sent.push((typeof input === 'string' ? input : await input.text()).slice(0, 9))
  await tabs.until(queue.worker({ send }))
  return sent
}

/** Waits for the calls, and returns the inputs in the order in which they then run. */
async function runs(...calls: Promise<unknown>[]): Promise<string[]> {
  await tabs.until(Promise.all(calls))
  const sent = await work()
  await tabs.until(here.queue.drained())
  return sent
}

/** Lets the next copies of files take these many milliseconds. */
function delayCopies(...delays: number[]): void {
  const { copy } = SharedFile.prototype
  vi.spyOn(SharedFile.prototype, 'copy').mockImplementation(async function (this: SharedFile, prefer) {
    await sleep(delays.shift() ?? 0)
    return copy.call(this, prefer)
  })
}

describe.each(['replace', 'debounce', 'rerun'] as const)('with %s', (mode) => {
  const save = (input: unknown, options?: AddOptions) =>
    here.another().add('send', input, { delay: 5000, dedup: { key: 'k', mode }, ...options })

  test('the last call wins over earlier ones that store files', async () => {
    const calls = [photo('first'), 'x'.repeat(2_000_000), 'last'].map((input) => save(input))
    expect(await runs(...calls)).toEqual(['last'])
  })

  test('the last call wins over an earlier one whose write is refused and repeated', async () => {
    await work()
    tabs.lag = () => 40
    for (let pause = 0; pause <= 400; pause += 20) {
      const tasks = await tabs.until(Promise.all([save('one'), save('two'), sleep(pause).then(() => save('last'))]))
      const states = await tabs.until(Promise.all(tasks.map((task) => task.state())))
      const cancelled = states.map((state) => state === 'cancelled')
      expect(cancelled, `after ${pause} ms`).toEqual([true, true, false])
    }
  })

  test('the last call wins if the reply to its write is lost', async () => {
    await tabs.until(save('warm'))
    delayCopies(3000)
    const multi = here.tab.client.multi.bind(here.tab.client)
    const first = save(photo('first'))
    await tabs.pass(1000)
    vi.spyOn(here.tab.client, 'multi').mockImplementationOnce(async (ops) => {
      await multi(ops)
      throw new KeeperError('ConnectionLoss')
    })
    expect(await runs(first, save('last'))).toEqual(['last'])
  })

  test('the last entry of a list wins, although a dependent lets it begin first', async () => {
    const options = { delay: 5000, dedup: { key: 'k', mode } }
    const list = [
      { name: 'send', input: 'report', options: { after: ['new'] } },
      { name: 'send', input: 'old', options },
      { name: 'send', input: photo('new'), options: { ...options, id: 'new' } },
    ]
    expect(await runs(here.queue.addAll(list))).toEqual(['new', 'report'])
  })

  test('only the last task of a burst runs, although its files are copied first', async () => {
    const sent = await work()
    delayCopies(4000, 3000, 1000, 100)
    await tabs.until(Promise.all(['a', 'b', 'c', 'last'].map((text) => save(photo(text)))))
    await tabs.until(here.queue.drained())
    expect(sent).toEqual(['last'])
  })

  test('a later call that fails, or that joins by its id, replaces nothing', async () => {
    await tabs.until(here.queue.add('send', 'known', { id: 'known' }))
    delayCopies(3000)
    const first = save(photo('first'))
    expect(await tabs.codeOf(save('refused', { id: 'known', onDuplicate: 'reject' }))).toBe('NodeExists')
    expect(await tabs.codeOf(save('differs', { id: 'known' }))).toBe('NodeExists')
    expect(await runs(first, save('known', { id: 'known' }))).toEqual(['known', 'first'])
  })

  test('calls with other keys, and later calls that only join, cancel nothing', async () => {
    delayCopies(3000)
    const calls = [
      save(photo('first')),
      save('joins', { dedup: { key: 'k' } }),
      save('other', { dedup: { key: 'o', mode } }),
    ]
    expect(await runs(...calls)).toEqual(['other', 'first'])
  })

  test('a throttled burst adds nothing, and its calls do not wait for each other', async () => {
    const sent = await work()
    const options = { delay: 10, dedup: { key: 'k', mode, throttle: 3000 } }
    await tabs.until(save('first', options).then((task) => task.result()))
    tabs.lag = () => 40
    await tabs.until(Promise.all(Array.from({ length: 50 }, () => save('again', options))))
    await tabs.until(here.queue.drained())
    expect(sent).toEqual(['first'])
  })
})

test('a burst of duplicates with files runs once beside a worker', async () => {
  const sent = await work()
  tabs.step = 10
  tabs.lag = () => 20
  const file = photo('file')
  await tabs.until(
    Promise.all(Array.from({ length: 30 }, () => here.queue.add('send', file, { delay: 100, dedup: { key: 'k' } }))),
  )
  await tabs.until(here.queue.drained())
  expect(sent).toEqual(['file'])
})

test.each(['replace', 'debounce'] as const)(
  'with %s, an overtaken task is cancelled even if the last is gone',
  async (mode) => {
    const sent = await work()
    delayCopies(20_000)
    const options = { delay: 100, dedup: { key: 'k', mode } }
    const first = here.queue.add('send', photo('first'), options)
    const last = await tabs.until(here.queue.add('send', 'last', { ...options, id: 'last' }), 1000)
    await tabs.until(last.result().then(() => last.delete()))
    await expect(tabs.until(first.then((task) => task.result()))).rejects.toThrow('replaced by last')
    await tabs.until(here.queue.drained())
    expect(sent).toEqual(['last'])
    await tabs.pass(600_000, 5000)
    expect(tabs.held).toBe(0)
  },
)

test('with rerun and no delay, both tasks run, as they do in the order of their calls', async () => {
  const options = { dedup: { key: 'k', mode: 'rerun' } } as const
  const calls = [photo('first'), 'last'].map((input) => here.queue.add('send', input, options))
  expect((await runs(...calls)).sort()).toEqual(['first', 'last'])
})

test('an overtaken replace still cancels the earlier task if the later call has another mode', async () => {
  const add = (input: unknown, mode: 'replace' | 'rerun') =>
    here.queue.add('send', input, { dedup: { key: 'k', mode } })
  const old = await tabs.until(add('old', 'replace'))
  await tabs.until(Promise.all([add(photo(), 'replace'), add('last', 'rerun')]))
  expect(await tabs.until(old.state())).toBe('cancelled')
})
