import { afterEach, expect, test, vi } from 'vitest'
import { TestEnsemble } from '../../../src/testing/index.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'

const ensemble = new TestEnsemble()
afterEach(() => ensemble.close())

test('test keepers exchange messages, share values, and leave', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  const [room, other] = [here.channel<string, number>('room'), there.channel<string, number>('room')]
  const heard: unknown[] = []
  other.onmessage = ({ data, from }) => heard.push([data, from === here.sessionId])
  room.share(7)
  room.postMessage('hello')
  await vi.waitFor(() => expect(heard).toEqual([['hello', true]]), 60_000)
  await vi.waitFor(() => expect(other.others).toEqual([{ page: here.sessionId, data: 7 }]), 60_000)
  await ensemble.crash(here)
  expect(other.others).toEqual([])
})

test('handler properties are called, and a page may be named as in the JSON of others', async () => {
  const [room, other] = [(await ensemble.open()).channel('room'), (await ensemble.open()).channel('room')]
  room.onchange = () => room.postMessage('welcome', { to: JSON.parse(JSON.stringify(room.others))[0]?.page })
  const heard: unknown[] = []
  other.onjoin = ({ type }) => heard.push(type)
  other.onmessage = ({ data }) => heard.push(data)
  await vi.waitFor(() => expect(heard).toEqual(['join', 'welcome']), 60_000)
})

test('a keeper sees each newer value that others share', async () => {
  const keepers = [await ensemble.open(), await ensemble.open(), await ensemble.open()]
  const [here, ...others] = keepers.map((one) => one.channel<unknown, number>('cursors'))
  for (const value of [1, 2, 3]) {
    for (const one of others) one.share(value)
    await vi.waitFor(() => expect(here?.others.map(({ data }) => data)).toEqual([value, value]), 60_000)
  }
})

test('keepers of a test call functions of each other, and only those that were offered', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  class Camera {
    readonly label = 'front'
    readonly photo = async (width: number): Promise<Uint8Array> => new Uint8Array(width)
    secret(): string {
      return 'of the prototype'
    }
  }
  const warn = captureWarnings()
  const offer = await here.services.offer('camera', new Camera(), { id: 'a' })
  await here.services.offer('disk', { files: { read: () => 1 } })
  expect(warn.mock.calls).toEqual([[expect.stringContaining('out secret:')], [expect.stringContaining('out read:')]])
  expect(await there.services.instances('camera')).toEqual([
    expect.objectContaining({ id: 'a', payload: { label: 'front' }, session: here.sessionId, functions: ['photo'] }),
  ])
  const camera = await there.services.get<Camera>('camera', { timeout: 5000 })
  expect(camera.label).toBe('front')
  expect(await camera.photo(3)).toEqual(new Uint8Array(3))
  expect(camera.secret).toBeUndefined()
  await offer.close()
  await expect(camera.photo(3)).rejects.toMatchObject({ code: 'NoNode' })
  await expect(there.services.get('camera', { timeout: 10 })).rejects.toMatchObject({ code: 'Timeout' })
})

test.each(['the own page', 'another page'])('a call to %s behaves like a local one, with copies', async (whose) => {
  const here = await ensemble.open()
  const caller = whose === 'the own page' ? here : await ensemble.open()
  const offered = {
    items: [1],
    add(item: number): number[] {
      this.items.push(item)
      return this.items
    },
    find(): never {
      throw Object.assign(new RangeError('sold out'), { code: 'SOLD_OUT', details: { left: 0 }, retry: () => 1 })
    },
    read: () => here.getData('/missing'),
    callback: () => () => 1,
    record: (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', () => resolve('part'))),
    hang: (_: AbortSignal) => new Promise(() => undefined),
  }
  await here.services.offer('shop', offered)
  const shop = await caller.services.get<typeof offered>('shop')
  expect((await shop.add(2)).splice(0)).toEqual([1, 2])
  expect(offered.items).toEqual([1, 2])
  await expect(shop.find()).rejects.toMatchObject({ name: 'RangeError', code: 'SOLD_OUT', details: { left: 0 } })
  await expect(shop.read()).rejects.toMatchObject({ code: 'NoNode', path: '/missing' })
  await expect(shop.callback()).rejects.toMatchObject({ code: 'BadArguments' })
  const stop = new AbortController()
  const calls = Promise.allSettled([shop.record(stop.signal), shop.hang(stop.signal)])
  stop.abort('enough')
  expect(await calls).toEqual([
    { status: 'fulfilled', value: 'part' },
    { status: 'rejected', reason: 'enough' },
  ])
})

test('an offer without functions is its payload, as before', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  await here.services.offer('render', { gpu: true })
  expect(await there.services.get('render')).toEqual({ gpu: true })
})

test("bad input is rejected immediately, with the argument's name", async () => {
  const keeper = await ensemble.open()
  expect(() => keeper.channel('')).toThrow(expect.objectContaining({ code: 'BadArguments', path: 'name' }))
  const room = keeper.channel('room')
  for (const isLoaded of [false, true]) {
    expect(() => room.postMessage({ at: [() => 1] }), String(isLoaded)).toThrow(/^data\.at\[0\] is a function/)
    for (const large of ['x'.repeat(2 << 20), new Uint8Array(2 << 20)])
      expect(() => room.postMessage(large)).toThrow(expect.objectContaining({ code: 'TooLarge' }))
    expect(() => room.postMessage(1, { to: 'a' as never })).toThrow(
      expect.objectContaining({ code: 'BadArguments', path: 'to' }),
    )
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  room.close()
  expect(() => room.postMessage(1)).toThrow(expect.objectContaining({ code: 'Closed' }))
})
