import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Bootstrap, GRANT_TERMS, type GrantTerms } from '../../../src/server/bootstrap.ts'
import { MemoryStore } from '../../../src/server/memory-store.ts'
import { RateLimit } from '../../../src/server/rate-limit.ts'
import { Refusals } from '../../../src/server/refusals.ts'

const TERMS = { youth: 1000, lease: 100, keep: 7000, topicsMax: 2 }
const [one, two] = ['a'.repeat(32), 'b'.repeat(32)]
const [ensemble, other] = ['e'.repeat(32), 'f'.repeat(32)]
const pass = (ms: number): void => void vi.advanceTimersByTime(ms)

let notices: string[]
beforeEach(() => {
  notices = []
  vi.useFakeTimers({ toFake: ['Date', 'performance'] })
})
afterEach(() => vi.useRealTimers())

async function start(store = new MemoryStore(), isComplete = true, terms: GrantTerms = TERMS): Promise<Bootstrap> {
  const bootstrap = new Bootstrap(terms, new Refusals((message) => notices.push(message)), isComplete)
  await bootstrap.open(store)
  return bootstrap
}

describe('the permission to create an ensemble', () => {
  it('is not granted by a server that has just started, and to one page at a time afterwards', async () => {
    const by = await start(undefined, false)
    pass(400)
    expect(await by.found('t', one)).toEqual({ type: 'deny', reason: 'young', retryAfter: 600 })
    pass(600)
    expect(await by.found('t', one)).toEqual({ type: 'grant', lease: 100 })
    pass(40)
    expect(await by.found('t', two)).toEqual({ type: 'deny', reason: 'leased', retryAfter: 60 })
    expect(await by.found('t', one)).toEqual({ type: 'grant', lease: 100 })
  })

  it('is granted to another page when the lease has expired, and the late one is refused', async () => {
    const by = await start()
    await by.found('t', one)
    pass(100)
    expect((await by.found('t', two)).type).toBe('grant')
    expect(await by.founded('t', other, one)).toEqual({ type: 'refused', ensemble: null })
    expect(await by.founded('t', ensemble, two)).toEqual({ type: 'confirmed' })
    expect(await by.founded('t', ensemble, two)).toEqual({ type: 'confirmed' })
    expect(await by.founded('t', other, one)).toEqual({ type: 'refused', ensemble })
    expect(await by.found('t', one)).toMatchObject({ type: 'deny', reason: 'founded', ensemble })
  })

  it('is confirmed to one of two pages whose leases have both expired', async () => {
    const by = await start()
    for (const claim of [one, two]) {
      await by.found('t', claim)
      pass(100)
    }
    const answers = await Promise.all([by.founded('t', ensemble, one), by.founded('t', other, two)])
    expect(answers).toEqual([{ type: 'confirmed' }, { type: 'refused', ensemble }])
  })

  it('is confirmed for a grant that a server without a disk gave before its restart', async () => {
    expect(await (await start(undefined, false)).founded('t', ensemble, one)).toEqual({ type: 'confirmed' })
    expect(GRANT_TERMS.lease).toBeLessThan(GRANT_TERMS.youth)
  })

  it('gives way to the report of an existing ensemble', async () => {
    const by = await start()
    await by.found('t', one)
    expect(await by.founded('t', ensemble, null)).toEqual({ type: 'confirmed' })
    expect(await by.founded('t', other, one)).toEqual({ type: 'refused', ensemble })
  })

  it('is denied at the limit, which is reported, until a record has expired', async () => {
    const by = await start()
    await by.founded('t', ensemble, null)
    pass(2000)
    await by.founded('u', ensemble, null)
    expect(await by.found('v', one)).toMatchObject({ type: 'deny', reason: 'full' })
    expect(await by.founded('v', ensemble, null)).toEqual({ type: 'refused', ensemble: null })
    expect(notices).toEqual([expect.stringContaining('--founding-topics-max')])
    pass(6500)
    expect(await by.found('v', one)).toEqual({ type: 'grant', lease: 100 })
    expect(by.size).toBe(2)
  })

  it('counts only the time in which a server ran towards the expiry of a record', async () => {
    const store = new MemoryStore()
    const before = await start(store)
    await before.founded('old', ensemble, null)
    pass(8000)
    await before.founded('new', ensemble, null)
    pass(1e6)
    const by = await start(store)
    expect(await by.found('new', one)).toMatchObject({ reason: 'founded' })
    expect(await by.found('old', one)).toMatchObject({ type: 'grant' })
  })

  it('needs no pause after a restart, unless the first start ended within its pause', async () => {
    const store = new MemoryStore()
    await (await start(store, false)).flush()
    const second = await start(store, false)
    expect(second.pause).toBe(1000)
    pass(1000)
    await second.flush()
    expect((await start(store, false)).pause).toBe(0)
  })

  it('is denied while the store is closed or fails, and the reports of that time are stored later', async () => {
    const store = new MemoryStore()
    const by = new Bootstrap(TERMS, new Refusals(() => undefined), true)
    expect(await by.found('t', one)).toMatchObject({ type: 'deny', reason: 'full' })
    expect(await by.founded('t', ensemble, null)).toEqual({ type: 'confirmed' })
    await by.open(store)
    expect(await by.found('t', one)).toMatchObject({ reason: 'founded', ensemble })
    const failing = vi.spyOn(store, 'swap').mockRejectedValue(new Error('No space left on device'))
    expect(await by.found('u', one)).toMatchObject({ type: 'deny', reason: 'full' })
    expect(await by.founded('u', ensemble, one)).toEqual({ type: 'refused', ensemble: null })
    failing.mockRestore()
    await by.flush()
    expect(await by.found('u', one)).toMatchObject({ type: 'grant' })
    expect(await (await start(store)).found('t', one)).toMatchObject({ reason: 'founded', ensemble })
  })
})

it('a rate limit recovers steadily, up to one burst', () => {
  const allowance = new RateLimit(10, 20, 0)
  expect(allowance.take(20, 0)).toBe(true)
  expect(allowance.take(1, 50)).toBe(false)
  expect(allowance.take(1, 100)).toBe(true)
  expect(allowance.take(21, 1e6)).toBe(false)
  expect(allowance.take(20, 1e6)).toBe(true)
})
