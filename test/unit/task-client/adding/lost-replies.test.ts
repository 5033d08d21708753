// A ZooKeeper server does not repeat a lost reply, so the page must find out what has happened.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../../src/base/errors.ts'
import { FilesGone, submitGuarded } from '../../../../src/task-client/adding/guarded-submit.ts'
import { QueuePaths } from '../../../../src/task-model/queue-paths.ts'
import { decodeRecord } from '../../../../src/task-model/records/task-record.ts'
import type { AddOptions } from '../../../../src/task-model/task-types.ts'
import { toValue } from '../../../../src/task-model/values/value.ts'
import type { Fate } from '../../recipes/tabs.ts'
import { countRequests } from '../../tasks/counted-requests.ts'
import { type QueueTab, QueueTabs } from '../../tasks/queue-tabs.ts'

const paths = new QueuePaths('q')
/** A transaction loses its request, or is applied and loses its reply. */
const FATES: readonly Fate[] = ['cut before', 'cut after']

let tabs: QueueTabs
let here: QueueTab
beforeEach(async () => {
  tabs = new QueueTabs()
  tabs.plain = true
  await tabs.dispatch({}, 10_000, true)
  here = await tabs.openQueue()
  await tabs.until(here.queue.configure({ groups: { g: { ordered: true } } }))
  await tabs.until(here.queue.add('double', 0, { id: 'first' }))
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

/** Cuts the connection at the next transaction. `next` then replaces the one that follows it. */
function loseNext(fate: Fate, next?: () => Promise<never>): { readonly errors: unknown[] } {
  const { client } = here.tab
  const multi = client.multi.bind(client)
  const errors: unknown[] = []
  const spy = vi.spyOn(client, 'multi').mockImplementationOnce((ops) => {
    let isCut = false
    tabs.fate = (frame) => {
      // The frames that follow on the same connection are lost too.
      if (isCut) return client.state === 'connected' && errors.length === 0 ? 'cut before' : 'passes'
      // The requests that create buckets pass.
      isCut = new TextDecoder('latin1').decode(frame).includes('"nonce"')
      return isCut ? fate : 'passes'
    }
    const reply = multi(ops)
    reply.catch((error: KeeperError) => errors.push(error.code))
    return reply
  })
  if (next !== undefined) spy.mockImplementationOnce(next)
  return { errors }
}

/** Runs all tasks, and returns the inputs of those after `first`, in the order of their runs. */
async function runs(): Promise<number[]> {
  const inputs: number[] = []
  const { queue } = await tabs.openQueue()
  await tabs.until(queue.worker({ double: (n) => inputs.push(n) }, { slots: 1 }))
  await tabs.until(queue.drained())
  return inputs.filter((n) => n !== 0)
}

const guarded: AddOptions = { after: ['first'], onDuplicate: 'reject' }
const keyed = (n: number): AddOptions => ({ dedup: { key: `k${n}`, mode: 'reject' } })

describe.each<[string, number[], (n: number) => AddOptions]>([
  ['a batch without conditions', [1, 2, 3], () => ({})],
  ['a task with conditions', [1], () => guarded],
  ['a task with a key', [1], keyed],
  ['a shared transaction with conditions', [1, 2, 3], () => ({ ...guarded, group: 'g' })],
  ['a shared transaction with keys', [1, 2, 3], (n) => ({ ...keyed(n), group: 'g' })],
])('%s', (_, inputs, optionsOf) => {
  const add = () => Promise.all(inputs.map((n) => here.queue.add('double', n, { id: `t${n}`, ...optionsOf(n) })))

  test('takes one transaction if nothing is lost', async () => {
    const requests = countRequests(here.tab.client)
    const sync = vi.spyOn(here.tab.client, 'sync')
    await tabs.until(add())
    expect(requests().filter((one) => one.startsWith('multi '))).toHaveLength(1)
    expect(sync).not.toHaveBeenCalled()
  })

  test.each(FATES)('is added once and in order: %s', async (fate) => {
    const { errors } = loseNext(fate)
    expect((await tabs.until(add())).map(({ id }) => id)).toEqual(inputs.map((n) => `t${n}`))
    expect(errors).toEqual(['ConnectionLoss'])
    expect(await runs()).toEqual(inputs)
  })

  test('is reported as added, even if there is no space for another write', async () => {
    loseNext('cut after', () => Promise.reject(new KeeperError('QuotaExceeded')))
    await tabs.until(add())
    vi.restoreAllMocks()
    expect(await runs()).toEqual(inputs)
  })

  test('has an unknown outcome if the session ends during the recovery', async () => {
    const { errors } = loseNext('cut after')
    const getData = here.tab.client.getData.bind(here.tab.client)
    vi.spyOn(here.tab.client, 'getData').mockImplementation((...args) =>
      errors.length === 0
        ? getData(...args)
        : Promise.reject(new KeeperError('SessionExpired', undefined, { outcome: 'not-applied' })),
    )
    expect(await tabs.errorOf(add())).toMatchObject({ code: 'SessionExpired', outcome: 'unknown' })
  })
})

test('a task without conditions needs no read', async () => {
  const requests = countRequests(here.tab.client)
  await tabs.until(here.queue.add('double', 1))
  expect(requests()).toEqual([expect.stringMatching(/^multi /)])
})

test.each(FATES)('a batch still finds its duplicates: %s', async (fate) => {
  await tabs.until(here.queue.add('double', 1, { id: 'same' }))
  loseNext(fate)
  const calls = [
    here.queue.add('double', 1, { id: 'same' }),
    here.queue.add('double', 2, { id: 'first' }),
    here.queue.add('double', 3, { id: 'new' }),
  ]
  const outcomes = calls.map((call) => call.then(({ id }) => id).catch(({ code, path }) => `${code} ${path}`))
  expect(await tabs.until(Promise.all(outcomes))).toEqual(['same', 'NodeExists input', 'new'])
  expect(await runs()).toEqual([1, 3])
})

test.each(FATES)('batches that are in flight together keep their order: %s', async (fate) => {
  const inputs = Array.from({ length: 70 }, (_, at) => at + 1)
  const addAll = () => here.queue.addAll(inputs.map((n) => ({ name: 'double', input: n, options: { id: `t${n}` } })))
  // The buckets exist, so that only the transactions are in flight.
  await tabs.until(addAll())
  await tabs.until(here.tab.client.multi(inputs.map((n) => ({ op: 'delete', path: paths.record(`t${n}`) }))))
  tabs.lag = () => 50
  loseNext(fate)
  await tabs.until(addAll())
  tabs.lag = () => 0
  expect(await runs()).toEqual(inputs)
})

test.each(FATES)('a record is replaced by one of the same call: %s', async (fate) => {
  const read = () => tabs.until(here.tab.client.getData(paths.record('first')))
  const { data, stat } = await read()
  const record = { ...decodeRecord(data), value: toValue('input', 7, 100) }
  loseNext(fate)
  const task = { id: 'first', record, dedup: null, joinsSameId: true, replaces: stat.version }
  await tabs.until(submitGuarded(here.tab, paths, task))
  expect((await read()).stat.version).toBe(stat.version + 1)
  expect(await runs()).toEqual([7])
})

test('a refused replacement is not mistaken for one whose reply was lost', async () => {
  const { data, stat } = await tabs.until(here.tab.client.getData(paths.record('first')))
  const task = { id: 'first', record: decodeRecord(data), dedup: null, joinsSameId: true, replaces: stat.version }
  const also = [{ op: 'create', path: '/deleted-file/user' } as const]
  expect(await tabs.errorOf(submitGuarded(here.tab, paths, { ...task, also }))).toBeInstanceOf(FilesGone)
})
