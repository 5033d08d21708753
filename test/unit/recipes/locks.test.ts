import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { type Hold, LockLostError } from '../../../src/recipes/hold.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { codeOf, SERVERS } from './lossy.ts'
import { Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

describe('an exclusive lock', () => {
  test('is held by one page at a time, in the order of the requests', async () => {
    const pages = [await tabs.open(), await tabs.open(), await tabs.open()].map((tab) => new Locks(tab))
    const log: string[] = []
    const results = pages.map((locks, i) =>
      locks.request('doc', async () => {
        log.push(`in ${i}`)
        await tabs.server.settled()
        log.push(`out ${i}`)
        return i
      }),
    )
    expect(await tabs.until(Promise.all(results))).toEqual([0, 1, 2])
    expect(log).toEqual(['in 0', 'out 0', 'in 1', 'out 1', 'in 2', 'out 2'])
    expect(await tabs.until((pages[0] as Locks).query())).toEqual({ held: [], pending: [] })
  })

  test('has an increasing fencing token and a guard that is refused after release', async () => {
    const [a, b] = [await tabs.open(), await tabs.open()]
    const first = await tabs.until(new Locks(a).acquire('doc'))
    await tabs.until(a.client.multi([first.guard(), { op: 'create', path: '/mine' }]))
    await tabs.until(first.release())
    expect(first.signal.reason).toBeInstanceOf(LockLostError)
    expect(await tabs.until(codeOf(a.client.multi([first.guard(), { op: 'create', path: '/late' }])))).toBe('NoNode')
    const second = await tabs.until(new Locks(b).acquire('doc'))
    expect(second.token.zxid).toBeGreaterThan(first.token.zxid)
    await tabs.until(second.release())
    // A second release does nothing.
    await tabs.until(second.release())
  })

  test('has an increasing fencing token, also for a page that waited since before a steal', async () => {
    const [a, b, c] = [await tabs.open(), await tabs.open(), await tabs.open()]
    const first = await tabs.until(new Locks(a).acquire('doc'))
    const waiting = new Locks(b).acquire('doc')
    await tabs.pass(50)
    const stolen = await tabs.until(new Locks(c).request('doc', { steal: true }, ({ token }) => token))
    expect(stolen.zxid).toBeGreaterThan(first.token.zxid)
    const last = await tabs.until(waiting)
    expect(last.token.zxid).toBeGreaterThan(stolen.zxid)
  })

  test('is released when the session of its holder expires', async () => {
    const [a, b] = [await tabs.open(4000), await tabs.open(60_000)]
    const hold = await tabs.until(new Locks(a).acquire('doc'))
    a.freeze()
    const start = tabs.server.now
    const next = await tabs.until(new Locks(b).acquire('doc'))
    expect(tabs.server.now - start).toBeGreaterThan(2000)
    expect(next.token.zxid).toBeGreaterThan(hold.token.zxid)
  })

  test('does not wait with ifAvailable, nor after a timeout or an abort, and leaves no node in the queue', async () => {
    const [a, b] = [await tabs.open(), await tabs.open()]
    const hold = await tabs.until(new Locks(a).acquire('doc'))
    const locks = new Locks(b)
    expect(await tabs.until(locks.request('doc', { ifAvailable: true }, (got) => got === null))).toBe(true)
    expect(await tabs.until(codeOf(locks.acquire('doc', { timeout: 300 })))).toBe('Timeout')
    const stop = new AbortController()
    const waiting = codeOf(locks.acquire('doc', { signal: stop.signal }))
    await tabs.pass(50)
    expect((await tabs.until(locks.query('doc'))).pending).toHaveLength(1)
    stop.abort('enough')
    expect(await tabs.until(waiting)).toBe('Aborted')
    await tabs.pass(50)
    const { held, pending } = await tabs.until(locks.query())
    expect(held).toMatchObject([{ name: 'doc', mode: 'exclusive', session: a.client.sessionId }])
    expect(pending).toEqual([])
    await tabs.until(hold.release())
    expect(await tabs.until(locks.request('doc', { ifAvailable: true }, (got) => got === null))).toBe(false)
  })

  test('is lost with the connection or only with the session, according to `lossPolicy`', async () => {
    const a = await tabs.open()
    const locks = new Locks(a)
    const careful = await tabs.until(locks.acquire('careful'))
    const bold = await tabs.until(locks.acquire('bold', { lossPolicy: 'lost' }))
    a.cut()
    await tabs.pass(1000)
    expect((careful.signal.reason as LockLostError).loss).toBe('suspended')
    expect(bold.signal.aborted).toBe(false)
    await tabs.until(a.client.multi([bold.guard()]))
    // The session expires while the page is not connected. Otherwise the page would first be told
    // that its node was deleted, and the loss would be `revoked`.
    const session = a.client.sessionId
    tabs.server.stop()
    tabs.server.cut()
    await tabs.pass(100)
    tabs.server.start()
    tabs.server.expire(session)
    await tabs.pass(3000)
    expect((bold.signal.reason as LockLostError).loss).toBe('lost')
  })

  test('is revoked by deleting its node', async () => {
    const [a, b] = [await tabs.open(), await tabs.open()]
    const hold = await tabs.until(new Locks(a).acquire('doc'))
    await tabs.until(b.client.delete(hold.token.path))
    await tabs.pass(50)
    expect((hold.signal.reason as LockLostError).loss).toBe('revoked')
  })

  test.each(SERVERS)('creates no second node if the reply to the first one is lost, with %s', async (_, plain) => {
    tabs.plain = plain
    const a = await tabs.open()
    const locks = new Locks(a)
    // The queue exists from now on, so the next frame is the one that creates the lock's node.
    await tabs.until(locks.request('doc', () => null))
    let frames = 0
    tabs.fate = () => (++frames === 1 ? 'cut after' : 'passes')
    const hold = await tabs.until(locks.acquire('doc', { lossPolicy: 'lost' }))
    const { held, pending } = await tabs.until(locks.query('doc'))
    expect([held.length, pending.length]).toEqual([1, 0])
    await tabs.until(hold.release())
  })

  test.each(SERVERS)('is stolen once although the reply is lost, with %s', async (_, plain) => {
    tabs.plain = plain
    const [a, b] = [await tabs.open(), await tabs.open()]
    await tabs.until(new Locks(a).acquire('doc'))
    let isLost = false
    tabs.fate = (frame) => {
      // The node of a page that steals has a negative number.
      const isTheft = new TextDecoder('latin1').decode(frame).includes('--0000000001')
      if (isLost || !isTheft) return 'passes'
      isLost = true
      return 'cut after'
    }
    const stolen = new Locks(b).request('doc', { steal: true, lossPolicy: 'lost' }, () => new Locks(b).query('doc'))
    expect(await tabs.until(stolen)).toMatchObject({ held: [{ session: b.client.sessionId }], pending: [] })
    expect(isLost).toBe(true)
  })
})

test('a request rejects if refused credentials have ended its session meanwhile', async () => {
  const tab = await tabs.open()
  const request = new Locks(tab).request('doc', async () => {
    expect(await codeOf(tab.client.addAuth('nonsense', 'x'))).toBe('AuthFailed')
    return 'mine'
  })
  await expect(tabs.until(request)).rejects.toMatchObject({ name: 'AbortError' })
})

test('a shared lock is held together, and writers do not starve', async () => {
  const locks = new Locks(await tabs.open())
  const shared = (): Promise<Hold> => locks.acquire('doc', { mode: 'shared' })
  const [one, two] = await tabs.until(Promise.all([shared(), shared()]))
  const log: string[] = []
  const writer = locks.acquire('doc').then((hold) => {
    log.push('writer')
    return hold
  })
  await tabs.pass(50)
  const third = shared().then((hold) => {
    log.push('reader')
    return hold
  })
  await tabs.pass(100)
  expect(log).toEqual([])
  await tabs.until(Promise.all([one?.release(), two?.release()]))
  const held = await tabs.until(writer)
  await tabs.pass(100)
  expect(log).toEqual(['writer'])
  await tabs.until(held.release())
  await tabs.until(third)
  expect(log).toEqual(['writer', 'reader'])
})

test('arguments are refused by name', async () => {
  const locks = new Locks(await tabs.open())
  for (const [call, path] of [
    [() => locks.acquire(''), 'name'],
    [() => locks.acquire('a', { mode: 'both' as 'shared' }), 'mode'],
    [() => locks.acquire('a', { timeout: -1 }), 'timeout'],
  ] as const) {
    await expect(tabs.until(call())).rejects.toMatchObject({ code: 'BadArguments', path })
  }
})
