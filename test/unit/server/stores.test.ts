// Two processes over one store. test/integration/servers has the same with real ones.
import { expect, test } from 'vitest'
import { concat } from '../../../src/base/bytes.ts'
import { LogStore } from '../../../src/server/log/log-store.ts'
import type { StoredBlock } from '../../../src/server/log/stored-log.ts'
import { MemoryStore } from '../../../src/server/memory-store.ts'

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
