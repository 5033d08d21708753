// Two processes over one store. test/integration/servers has the same with real ones.

import { expect, test, vi } from 'vitest'
import { concat } from '../../../src/base/bytes.ts'
import { LogStore } from '../../../src/server/log/log-store.ts'
import type { StoredBlock } from '../../../src/server/log/stored-log.ts'
import { MemoryStore } from '../../../src/server/memory-store.ts'
import type { PeerMessage } from '../../../src/server/peers.ts'

const id = `${'a'.repeat(32)}/${'b'.repeat(32)}`
const tag = (n: number): Uint8Array => new Uint8Array(16).fill(n)
const block = (number: number, isSnapshot = number === 0): StoredBlock => ({
  number,
  snapshot: isSnapshot ? { begins: true, ends: true } : null,
  bytes: concat([tag(number), tag(number + 1)]),
})

/** A process with one connection. It hears nothing of the others. */
async function start(store: MemoryStore) {
  const notices: string[] = []
  const peers = { send: () => undefined, listen: () => undefined, roundTrip: async () => undefined }
  const logs = await LogStore.over(
    store,
    { perEnsemble: 1e4, inAll: 1e5 },
    { peers, notice: (one) => notices.push(one) },
  )
  const user = { browser: null }
  await logs.use(id, user)
  return { logs, user, notices, append: (one: StoredBlock) => logs.append(id, one, user) }
}

test('a leader is not confirmed after another process has taken a write', async () => {
  const store = new MemoryStore()
  const a = await start(store)
  await a.append(block(0))
  expect(await a.logs.hold(id, 1, tag(1), a.user)).toBeNull()
  expect(await (await start(store)).append(block(1))).toBeNull()
  expect(await a.logs.hold(id, 1, tag(1), a.user)).toBe('moved')
})

test('a fence is confirmed only when it is stored, even if a write of another process overtakes it', async () => {
  const store = new MemoryStore()
  const a = await start(store)
  await a.append(block(0))
  const b = await start(store)
  const next = `${'c'.repeat(32)}/${'d'.repeat(32)}`
  const swap = store.swap.bind(store)
  let overtaking: Promise<unknown> | undefined
  vi.spyOn(store, 'swap').mockImplementation(async (one) => {
    if (one.value?.includes(next)) {
      overtaking ??= b.append(block(1))
      await overtaking
    }
    return swap(one)
  })
  expect(await a.logs.retire('a'.repeat(32), next)).toBe('retired')
  expect(await overtaking).toBeNull()
  expect(await (await start(store)).append(block(2))).toBe('retired')
})

test('pipelined blocks after a lost race are all refused, and do not count', async () => {
  const store = new MemoryStore()
  const [a, b] = [await start(store), await start(store)]
  await b.append({ ...block(0), bytes: concat([tag(0), tag(9)]) })
  expect(await Promise.all([0, 1, 2].map((n) => a.append(block(n))))).toEqual(['moved', 'moved', 'moved'])
  expect(a.logs.bytes).toBe(0)
})

test('blocks that another process has replaced are not mistaken for corruption', async () => {
  const store = new MemoryStore()
  const a = await start(store)
  await a.append(block(0))
  const b = await start(store)
  await a.append(block(1, true))
  expect(await b.logs.read(id, { number: 0, bytes: 1e6, backward: false }, b.user)).toBe('moved')
  expect([b.notices, (await start(store)).logs.get(id)?.damaged]).toEqual([[], undefined])
})

test('processes learn of writes without a scan, and scan only after logs were used', async () => {
  const store = new MemoryStore()
  const listeners: ((message: PeerMessage) => void)[][] = [[], []]
  let now = 0
  const open = (i: number): Promise<LogStore> =>
    LogStore.over(
      store,
      { perEnsemble: 1e4, inAll: 1e5 },
      {
        notice: () => undefined,
        now: () => now,
        peers: {
          send: (message) => listeners[1 - i]?.map((listener) => listener(JSON.parse(JSON.stringify(message)))),
          listen: (listener) => listeners[i]?.push(listener),
          roundTrip: async () => undefined,
        },
      },
    )
  const [a, b] = await Promise.all([open(0), open(1)])
  const scans = vi.spyOn(store, 'entries')
  const scansAfter = async (minutes: number): Promise<number> => {
    now += minutes * 60_000
    scans.mockClear()
    for (const logs of [a, b]) await logs.recount()
    return scans.mock.calls.length
  }
  const user = { browser: null, access: { owner: 'ann', quota: 100 } }
  await a.use(id, user)
  for (const n of [0, 1]) await a.append(id, block(n), user)
  expect([await scansAfter(5), b.bytes, b.size, b.summary(null, user).quota]).toEqual([0, 64, 1, 36])
  expect([await scansAfter(60), b.bytes, b.size]).toEqual([2, 64, 1])
  await a.append(id, block(2), user)
  expect([await scansAfter(60), await scansAfter(600)]).toEqual([2, 0])
  // A deletion that was not reported is found once it matters.
  await (await start(store)).logs.delete(
    () => true,
    async () => undefined,
  )
  expect([b.summary(null, user).quota, await scansAfter(1), b.summary(null, user).quota]).toEqual([4, 1, 100])
})
