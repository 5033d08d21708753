// Cells, channels and remote calls carry a value unchanged, or refuse it.
// @module-tag full
import { afterEach, expect, test, vi } from 'vitest'
import { jsonOf, toJson } from '../../../src/recipes/json.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'
import { nested, REFUSED, samples } from '../../fixtures/values.ts'

const ensemble = new TestEnsemble()
afterEach(() => ensemble.close())

test('another page reads from a cell what was set or updated', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  for (const value of await samples(40)) {
    expect((await here.cell('c').set(value)).value).toEqual(value)
    await there.sync()
    expect((await there.cell('c').get())?.value).toEqual(value)
    await there.cell('c').update((current) => ({ current }))
    await here.sync()
    for await (const now of here.cell('c').watch()) {
      expect(now?.value).toEqual({ current: value })
      break
    }
  }
})

test("a cell's node is JSON if that can represent the value, and is otherwise not mistaken for JSON", async () => {
  const keeper = await ensemble.open()
  const cell = keeper.cell('c')
  for (const value of [{ color: '#fff', text: '#NaN', none: undefined }, '#1', nested(1000)]) {
    await cell.set(value)
    expect(JSON.stringify(jsonOf(await keeper.getData(cell.path)))).toBe(JSON.stringify(value))
    expect(JSON.stringify((await cell.get())?.value)).toBe(JSON.stringify(value))
  }
  await cell.set({ at: new Date(0) })
  const node = await keeper.getData(cell.path)
  expect(() => jsonOf(node)).toThrow(expect.objectContaining({ code: 'MarshallingError' }))
  await keeper.setData(cell.path, '#["#Date:soon"]')
  expect(await cell.get()).toBeNull()
})

test('messages and shared values of a channel arrive unchanged', async () => {
  const values = await samples(40)
  const other = (await ensemble.open()).channel('room')
  const heard: unknown[] = []
  other.onmessage = ({ data }) => heard.push(data)
  const room = (await ensemble.open()).channel('room')
  room.share(values[0])
  other.share(0)
  await vi.waitFor(() => expect(room.others).toHaveLength(1), 60_000)
  for (const value of values) room.postMessage(value)
  await vi.waitFor(() => expect(heard).toEqual(values), 60_000)
  await vi.waitFor(() => expect(other.others[0]?.data).toEqual(values[0]), 60_000)
})

test('arguments and results of remote calls arrive unchanged', async () => {
  const [here, there] = [await ensemble.open(), await ensemble.open()]
  const service = { echo: async (value: unknown): Promise<unknown> => value }
  await there.services.offer('echo', service)
  const remote = await here.services.get<typeof service>('echo')
  for (const value of await samples(40)) expect(await remote.echo(value)).toEqual(value)
})

test.each(REFUSED)('toJson, cells, offers and channels refuse $name', async ({ make, code, reason }) => {
  const keeper = await ensemble.open()
  const value = make()
  const calls = [
    async () => toJson(value),
    () => keeper.cell('c').set(value),
    () => keeper.cell('c').update(() => value),
    () => keeper.services.offer('s', { value }),
    async () => keeper.channel('room').postMessage(value),
    async () => keeper.channel('room').share(value),
  ]
  for (const call of calls) {
    const error: unknown = await call().catch((error: unknown) => error)
    expect(error).toMatchObject({ code, message: expect.stringMatching(reason) })
    expect(String(error).length).toBeLessThan(200)
  }
})

test('toJson and offers refuse Dates and non-finite numbers, and name the property', async () => {
  const { services } = await ensemble.open()
  for (const due of [new Date(0), new Date(Number.NaN), Number.NaN, Infinity, -Infinity]) {
    const refusal = { code: 'BadArguments', message: expect.stringMatching(/: due is (a Date|NaN|-?Infinity); use/) }
    expect(() => toJson([{ due }])).toThrow(expect.objectContaining(refusal))
    await expect(services.offer('s', { due })).rejects.toMatchObject(refusal)
  }
})
