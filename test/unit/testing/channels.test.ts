import { afterEach, expect, test, vi } from 'vitest'
import { TestEnsemble } from '../../../src/testing/index.ts'

const ensemble = new TestEnsemble()
afterEach(() => ensemble.close())

test('keepers of a test talk to each other, share values, and leave', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  const [room, other] = [here.channel<string, number>('room'), there.channel<string, number>('room')]
  const heard: unknown[] = []
  other.onmessage = ({ data, from }) => heard.push([data, from === here.sessionId])
  room.share(7)
  room.postMessage('hello')
  await vi.waitFor(() => expect(heard).toEqual([['hello', true]]), 10_000)
  await vi.waitFor(() => expect(other.others).toEqual([{ page: here.sessionId, data: 7 }]), 10_000)
  await ensemble.crash(here)
  await vi.waitFor(() => expect(other.others).toEqual([]), 10_000)
})

test('a keeper sees each newer value that others share', async () => {
  const keepers = [await ensemble.open(), await ensemble.open(), await ensemble.open()]
  const [here, ...others] = keepers.map((one) => one.channel<unknown, number>('cursors'))
  for (const value of [1, 2, 3]) {
    for (const one of others) one.share(value)
    await vi.waitFor(() => expect(here?.others.map(({ data }) => data)).toEqual([value, value]), 10_000)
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
  const offer = await here.services.offer('camera', new Camera(), { id: 'a' })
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

test('an offer without functions is its payload, as before', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  await here.services.offer('render', { gpu: true })
  expect(await there.services.get('render')).toEqual({ gpu: true })
})

test('bad input is refused at once, by name', async () => {
  const keeper = await ensemble.open()
  expect(() => keeper.channel('')).toThrow(expect.objectContaining({ code: 'BadArguments', path: 'name' }))
  const room = keeper.channel('room')
  for (const isLoaded of [false, true]) {
    expect(() => room.postMessage({ at: [() => 1] }), String(isLoaded)).toThrow(/^data\.at\[0\] is a function/)
    expect(() => room.postMessage(1, { to: 'a' as never })).toThrow(
      expect.objectContaining({ code: 'BadArguments', path: 'to' }),
    )
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  room.close()
  expect(() => room.postMessage(1)).toThrow(expect.objectContaining({ code: 'Closed' }))
})
