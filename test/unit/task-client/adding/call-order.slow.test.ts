// The tasks of an ordered group are stored in the order of the keeper's calls.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import type { AddOptions } from '../../../../src/task-model/task-types.ts'
import { FileQueueTabs, type OpenedPage, photo } from '../../tasks/file-queue-tabs.ts'

const ROUND_TRIP = 100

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
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const entry = (input: unknown, options: AddOptions = {}) => ({
  name: 'send',
  input,
  options: { group: 'g', ...options },
})
const add = (input: unknown, options: AddOptions = {}) => here.another().add('send', input, { group: 'g', ...options })
const save = (text: string) => add(text, { delay: 500, dedup: { key: 'draft', mode: 'debounce' } })

/** Waits for the calls, and returns the inputs in the order in which they then run. */
async function runs(...calls: Promise<unknown>[]): Promise<unknown[]> {
  await tabs.until(Promise.all(calls))
  const sent: unknown[] = []
  const send = async (input: unknown) => sent.push(input instanceof Blob ? await input.text() : input)
  await tabs.until(here.queue.worker({ send }))
  await tabs.until(here.queue.drained())
  return sent
}

test('known and repeated ids leave the others in order, over several transactions', async () => {
  const change = (n: number) => entry({ n, text: 'x'.repeat(8000) }, { id: `change-${n}` })
  await tabs.until(here.queue.addAll([change(0)]))
  const sent = await runs(here.queue.addAll([...range(80), 3, 80, 80, 81].map(change)))
  expect(sent.map((one) => (one as { n: number }).n)).toEqual(range(82))
})

test('a transaction that is repeated after a lost connection keeps its place', async () => {
  await tabs.until(add('first'))
  const multi = vi.spyOn(here.tab.client, 'multi')
  multi.mockRejectedValueOnce(new KeeperError('ConnectionLoss'))
  const calls = [add('plain'), add('guarded', { after: ['absent'] }).catch(() => null), add('last')]
  expect(await runs(...calls)).toEqual(['first', 'plain', 'last'])
})

test("addAll keeps the order of its list, with an entry's dependencies before it", async () => {
  const list = [
    entry('create', { id: 'c' }),
    entry(photo('attach'), { after: ['c'] }),
    entry('sum', { after: ['b', 'a'] }),
    entry('publish'),
    entry('a', { id: 'a' }),
    entry('b', { id: 'b' }),
  ]
  expect(await runs(here.queue.addAll(list), add('last'))).toEqual('create attach a b sum publish last'.split(' '))
})

test('a debounced save whose write is refused and repeated keeps its place', async () => {
  expect(await runs(save('save 1'), save('save 2'), add('publish'))).toEqual(['save 2', 'publish'])
})

test('a file does not overtake a debounced save that must read its key', async () => {
  await tabs.until(save('save 1'))
  expect(await runs(save('save 2'), add(photo('file')))).toEqual(['save 2', 'file'])
})

test('debounced saves, files and plain tasks keep their order without being awaited', async () => {
  const calls = [save('save 1'), save('save 2'), add(photo('file')), add('note'), add('sum', { dedup: { key: 's' } })]
  expect(await runs(...calls, add('publish'))).toEqual(['save 2', 'file', 'note', 'sum', 'publish'])
})

test('a call that fails or is aborted holds up no later one', async () => {
  const stop = new AbortController()
  const failing = [add(photo(), { after: ['absent'] }), add('aborted', { signal: stop.signal })]
  const codes = Promise.all(failing.map((call) => call.catch(({ code }) => code)))
  stop.abort()
  expect(await runs(add('last'))).toEqual(['last'])
  expect(await codes).toEqual(['NoNode', 'Aborted'])
})

test('a call for another group finds the id and the key of a call that waits for its turn', async () => {
  const dedup = { key: 'k' }
  const calls = [
    add(photo('file')),
    add('held', { id: 'held', dedup }),
    add('held', { group: 'h', id: 'held' }),
    add('same key', { group: 'h', dedup }),
    add('next', { group: 'h', id: 'next', after: ['held'] }),
    add(photo('last'), { group: 'h', after: ['next'] }),
  ]
  expect(await runs(...calls)).toEqual(['file', 'held', 'next', 'last'])
})

/** Adds 1,000 plain tasks on a slow line, and returns the virtual time and the transactions. */
async function costOf(group: string, ids: string | null = null) {
  const { tab, queue } = await tabs.page()
  await tabs.until(queue.add('send', 'first', { group }))
  tabs.lag = () => ROUND_TRIP / 2
  const multi = vi.spyOn(tab.client, 'multi')
  const began = tab.clock.now()
  const list = range(1000).map((n) => entry(n, ids === null ? { group } : { group, id: ids + n }))
  const ended = await tabs.until(queue.addAll(list).then(() => tab.clock.now()))
  tabs.lag = () => 0
  return { time: ended - began, transactions: multi.mock.calls.length }
}

test('1,000 plain tasks of an ordered group share one transaction, also if all ids are known', async () => {
  for (const ids of [null, 'a', 'a']) {
    const cost = await costOf('g', ids)
    expect(cost.transactions).toBe(1)
    if (ids === null) expect(cost.time).toBeLessThanOrEqual(2 * ROUND_TRIP)
  }
})

test('keyed and plain tasks of an ordered group share transactions, also if all are duplicates', async () => {
  const list = range(200).map((n) => entry(n, n % 3 === 0 ? { id: `t${n}` } : { id: `t${n}`, dedup: { key: `k${n}` } }))
  const multi = vi.spyOn(here.tab.client, 'multi')
  await tabs.until(here.queue.addAll(list))
  await tabs.until(here.queue.addAll(list))
  expect(multi).toHaveBeenCalledTimes(2)
  expect(await runs()).toEqual(range(200))
})

test('calls whose dependency is missing cost the others no transaction', async () => {
  const multi = vi.spyOn(here.tab.client, 'multi')
  const calls = range(40).map((n) => here.queue.add('send', n, { group: 'g', after: n % 2 === 0 ? [] : ['absent'] }))
  const outcomes = await tabs.until(
    Promise.all(
      calls.map((call) =>
        call.then(
          () => 'added',
          ({ code }) => code,
        ),
      ),
    ),
  )
  expect(outcomes).toEqual(range(40).map((n) => (n % 2 === 0 ? 'added' : 'NoNode')))
  expect(multi).toHaveBeenCalledOnce()
})

test('a key that another page takes just before the transaction refuses only its own call', async () => {
  const other = await tabs.page()
  const multi = here.tab.client.multi.bind(here.tab.client)
  vi.spyOn(here.tab.client, 'multi').mockImplementationOnce(async (ops) => {
    await other.queue.add('send', 'other', { group: 'g', dedup: { key: 'k3' } })
    return multi(ops)
  })
  const calls = range(6).map((n) => here.queue.add('send', n, { group: 'g', dedup: { key: `k${n}`, mode: 'reject' } }))
  expect(await runs(Promise.allSettled(calls))).toEqual(['other', 0, 1, 2, 4, 5])
  await expect(calls[3]).rejects.toMatchObject({ code: 'NodeExists', path: 'dedup.key' })
})

test('a keyed call can be aborted until its transaction is sent', async () => {
  await tabs.until(add('first'))
  const { queue } = here
  await tabs.until(queue.add('send', 'second', { group: 'g' }))
  const stop = new AbortController()
  const terms = { group: 'g', signal: stop.signal }
  here.tab.deafen(3000)
  const sent = queue.add('send', 'sent', terms)
  await tabs.pass(50)
  const waiting = queue.add('send', 'aborted', { ...terms, dedup: { key: 'a' } }).catch(({ code }) => code)
  const last = queue.add('send', 'last', { group: 'g', dedup: { key: 'b' } })
  await tabs.pass(50)
  stop.abort()
  expect(await tabs.until(waiting, 500)).toBe('Aborted')
  expect(await runs(sent, last)).toEqual(['first', 'second', 'sent', 'last'])
})

test('plain tasks outside ordered groups are pipelined', async () => {
  const { transactions, time } = await costOf('h')
  expect(transactions).toBe(16)
  expect(time).toBeLessThanOrEqual(ROUND_TRIP)
})

test.each(['replace', 'debounce', 'rerun'] as const)(
  'in an ordered group, the last call with %s wins over earlier ones that store files',
  async (mode) => {
    const options = { delay: 5000, dedup: { key: 'draft', mode } }
    const sent = await runs(...[photo('first'), 'x'.repeat(2_000_000), 'last'].map((input) => add(input, options)))
    expect(sent.map((text) => String(text).slice(0, 5))).toEqual(['last'])
  },
)
