import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Cache, type CacheEvent } from '../../../src/recipes/cache.ts'
import { keepPresent } from '../../../src/recipes/presence.ts'
import { Services } from '../../../src/recipes/services.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { codeOf } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs(9)
})
afterEach(() => tabs.close())

const text = (data: Uint8Array | null | undefined): string => new TextDecoder().decode(data ?? undefined)

describe('a cache', () => {
  test('has the subtree and follows it: creation, change, deletion, and a node that was deleted and created with the same version', async () => {
    const [a, b] = (await Promise.all([tabs.open(), tabs.open()])) as [Tab, Tab]
    await tabs.until(b.client.create('/m', 'top'))
    await tabs.until(b.client.create('/m/x', '1'))
    const cache = await tabs.until(new Cache(a, '/m').ready())
    expect([...cache.nodes.keys()].sort()).toEqual(['/m', '/m/x'])
    const events: CacheEvent[] = []
    const reading = (async () => {
      for await (const event of cache.events()) events.push(event)
    })()
    await tabs.until(b.client.create('/m/x/deep', '2'))
    await tabs.until(b.client.setData('/m', 'new'))
    await tabs.pass(50)
    await tabs.until(
      b.client.multi([
        { op: 'delete', path: '/m/x/deep' },
        { op: 'create', path: '/m/x/deep', data: '3' },
      ]),
    )
    await tabs.pass(50)
    await tabs.until(b.client.delete('/m/x/deep'))
    await tabs.pass(50)
    expect([...cache.nodes].map(([path, node]) => [path, text(node.data)]).sort()).toEqual([
      ['/m', 'new'],
      ['/m/x', '1'],
    ])
    expect(cache.stale).toBe(false)
    await tabs.until(cache.close())
    await tabs.until(reading)
    const seen = events.map((event) =>
      event.type === 'put' ? `${event.node.path}=${text(event.node.data)}` : event.type,
    )
    expect(seen).toEqual(['/m=top', '/m/x=1', 'ready', '/m/x/deep=2', '/m=new', '/m/x/deep=3', 'delete'])
  })

  test('is complete again after a broken connection, and reports all changes since', async () => {
    const [a, b] = (await Promise.all([tabs.open(60_000), tabs.open()])) as [Tab, Tab]
    for (const name of ['/m', '/m/x', '/m/y']) await tabs.until(b.client.create(name, '1'))
    const cache = await tabs.until(new Cache(a, '/m').ready())
    const types: string[] = []
    const reading = (async () => {
      for await (const { type } of cache.events()) types.push(type)
    })()
    a.freeze()
    a.cut()
    await tabs.until(b.client.delete('/m/x'))
    await tabs.until(b.client.setData('/m/y', '2'))
    await tabs.until(b.client.create('/m/z', '3'))
    a.thaw()
    const nodes = await tabs.until(cache.until((all) => all.has('/m/z')))
    await tabs.pass(500)
    expect([...nodes].map(([path, node]) => [path, text(node.data)]).sort()).toEqual([
      ['/m', '1'],
      ['/m/y', '2'],
      ['/m/z', '3'],
    ])
    expect(cache.stale).toBe(false)
    await tabs.until(cache.close())
    await tabs.until(reading)
    expect(types.slice(0, 4)).toEqual(['put', 'put', 'put', 'ready'])
    expect(types[4]).toBe('stale')
    expect(types.slice(5, -1).sort()).toEqual(['delete', 'put', 'put'])
    expect(types.at(-1)).toBe('ready')
  })

  test('may hold more data than a server sends to another browser in one go', async () => {
    const own = await tabs.open()
    const data = new Uint8Array(1_000_000)
    await tabs.until(own.client.create('/large'))
    for (let i = 0; i < 66; i++) await tabs.until(own.client.create(`/large/${i}`, data))
    tabs.server.from = 'peer'
    const guest = await tabs.open()
    const cache = await tabs.until(new Cache(guest, '/large').ready(), 1000)
    expect(cache.nodes.size).toBe(67)
  })

  test('checks the condition of `until` once for each change, whatever its size', async () => {
    const tab = await tabs.open()
    await tabs.until(tab.client.create('/m'))
    for (let i = 0; i < 200; i++) await tabs.until(tab.client.create(`/m/${i}`))
    const cache = await tabs.until(new Cache(tab, '/m').ready())
    let asked = 0
    const waiting = cache.until((nodes) => {
      asked++
      return nodes.has('/m/last')
    })
    await tabs.pass(50)
    expect(asked).toBe(1)
    await tabs.until(tab.client.create('/m/last'))
    expect((await tabs.until(waiting)).size).toBe(202)
  })

  test('emits one event to a slow reader to report that it missed changes', async () => {
    const [a, b] = (await Promise.all([tabs.open(), tabs.open()])) as [Tab, Tab]
    await tabs.until(b.client.create('/m'))
    const cache = await tabs.until(new Cache(a, '/m').ready())
    const events = cache.events({ buffer: 3 })
    for (let i = 0; i < 10; i++) {
      await tabs.until(b.client.setData('/m', String(i)))
      await tabs.pass(50)
    }
    const seen: string[] = []
    await tabs.until(cache.close())
    for await (const { type } of events) seen.push(type)
    expect(seen.filter((type) => type === 'resync')).toHaveLength(1)
    expect(seen.length).toBeLessThan(8)
  })

  test('waits for a condition until the timeout', async () => {
    const waiting = new Cache(await tabs.open(), '/none').until(() => false, { timeout: 300 })
    expect(await tabs.until(codeOf(waiting))).toBe('Timeout')
  })
})

describe('a cache that may not read everything', () => {
  const mine = {
    acl: [{ scheme: 'auth', id: '', permissions: ['create', 'delete', 'read', 'write', 'admin'] }],
  } as const

  test('has the rest, at first and after a resync', async () => {
    // With a plain server, which cannot report the changes that a client has missed. So the cache
    // reads everything again.
    tabs.plain = true
    const [a, b] = (await Promise.all([tabs.open(60_000), tabs.open(60_000)])) as [Tab, Tab]
    await tabs.until(a.client.addAuth('digest', 'ann:secret'))
    for (const path of ['/s', '/s/open', '/s/open/deep']) await tabs.until(a.client.create(path, 'x'))
    await tabs.until(a.client.create('/s/mine', 'secret', mine))
    await tabs.until(a.client.create('/s/mine/deep', 'secret', mine))
    const cache = await tabs.until(new Cache(b, '/s').ready())
    expect([...cache.nodes.keys()].sort()).toEqual(['/s', '/s/open', '/s/open/deep'])
    b.cut()
    await tabs.until(a.client.setData('/s/open', 'y'))
    await tabs.until(a.client.setData('/s/mine', 'z'))
    const nodes = await tabs.until(cache.until((all) => text(all.get('/s/open')?.data) === 'y'))
    await tabs.pass(1000)
    expect(cache.stale).toBe(false)
    expect([...nodes.keys()].sort()).toEqual(['/s', '/s/open', '/s/open/deep'])
    const nothing = await tabs.until(new Cache(b, '/s/mine').ready())
    expect(nothing.nodes.size).toBe(0)
  })
})

describe('a presence', () => {
  test('is created again when another client deletes it, and never written into another session’s node', async () => {
    const [a, b] = (await Promise.all([tabs.open(4000), tabs.open(60_000)])) as [Tab, Tab]
    const first = await tabs.until(keepPresent(a, '/here/me', 'a'))
    await tabs.until(b.client.delete('/here/me'))
    await tabs.pass(200)
    expect(text((await tabs.until(b.client.getData('/here/me'))).data)).toBe('a')
    await tabs.until(first.update('a2'))
    let there = false
    const second = keepPresent(b, '/here/me', 'b').then((presence) => {
      there = true
      return presence
    })
    await tabs.pass(500)
    expect(there).toBe(false)
    expect(text((await tabs.until(b.client.getData('/here/me'))).data)).toBe('a2')
    a.freeze()
    const mine = await tabs.until(second)
    expect((await tabs.until(b.client.getData('/here/me'))).stat.ephemeralOwner).toBe(b.client.sessionId)
    await tabs.until(mine.close())
    await tabs.until(mine.close())
    expect(await tabs.until(b.client.exists('/here/me'))).toBeNull()
  })

  test('warns when it waits for a persistent node, which no session will delete', async () => {
    const warn = captureWarnings()
    const page = await tabs.open()
    await tabs.until(page.client.create('/mine'))
    const presence = keepPresent(page, '/mine', 'a')
    await tabs.pass(500)
    expect(warn.mock.calls.flat()).toEqual([expect.stringMatching(/\/mine .*persistent/)])
    await tabs.until(page.client.delete('/mine'))
    await tabs.until((await tabs.until(presence)).close())
    expect(warn).toHaveBeenCalledOnce()
  })
})

describe('services', () => {
  test('are down for the whole time after the last failure, however long ago the first was', async () => {
    const tab = await tabs.open()
    const services = new Services(tab)
    for (const id of ['a', 'b']) await tabs.until(services.offer('x', 1, { id }))
    const provider = await tabs.until(services.provider('x', { downFor: 10_000 }))
    const picked = () => new Set([0, 1, 2, 3].map(() => provider.pick()?.id))
    const bad = { id: 'b', payload: 1, since: 0 }
    provider.failed(bad)
    await tabs.pass(9000)
    provider.failed(bad)
    await tabs.pass(9000)
    expect(picked()).toEqual(new Set(['a']))
    await tabs.pass(1000)
    expect(picked()).toEqual(new Set(['a', 'b']))
    await tabs.until(provider.close())
  })

  test('are discoverable while offered; a provider picks them round-robin, and skips those that fail', async () => {
    const [a, b, c] = (await Promise.all([tabs.open(4000), tabs.open(60_000), tabs.open(60_000)])) as [Tab, Tab, Tab]
    await tabs.until(new Services(a).offer('render', { gpu: true }, { id: 'a' }))
    await tabs.until(new Services(b).offer('render', { gpu: false }, { id: 'b' }))
    const services = new Services(c)
    expect(await tabs.until(services.instances('render'))).toMatchObject([
      { id: 'a', payload: { gpu: true } },
      { id: 'b', payload: { gpu: false } },
    ])
    const provider = await tabs.until(services.provider('render'))
    const picked = [0, 1, 2, 3].map(() => provider.pick()?.id)
    expect(new Set(picked)).toEqual(new Set(['a', 'b']))
    expect(picked.slice(0, 2)).toEqual(picked.slice(2))
    const bad = { id: 'b', payload: null, since: 0 }
    provider.failed(bad)
    provider.failed(bad)
    expect([0, 1, 2].map(() => provider.pick()?.id)).toEqual(['a', 'a', 'a'])
    await tabs.pass(30_000)
    a.freeze()
    await tabs.pass(8000)
    expect([0, 1].map(() => provider.pick()?.id)).toEqual(['b', 'b'])
    const sticky = await tabs.until(services.provider('render', { strategy: 'sticky' }))
    expect(sticky.pick()?.id).toBe('b')
    expect(await tabs.until(codeOf(services.provider('render', { strategy: 'best' as never })))).toBe('BadArguments')
    const over = { signal: AbortSignal.abort() }
    expect(await tabs.until(codeOf(services.provider('render', over)))).toBe('Aborted')
    await tabs.until(Promise.all([provider.close(), sticky.close()]))
  })
})
