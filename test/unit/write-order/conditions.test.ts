import { afterEach, beforeEach, expect, test } from 'vitest'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import { copyArgument } from '../../../src/client/copy.ts'
import type { Keeper } from '../../../src/index.ts'
import { valueStore } from '../../../src/stores/index.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import { codeOf } from '../recipes/lossy.ts'
import { type LastingTab, Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
let tab: LastingTab
let keeper: Keeper
let other: Keeper

beforeEach(async () => {
  tabs = new Tabs()
  tabs.step = 10
  tab = await tabs.openLasting(4000)
  keeper = keeperOf(tab)
  other = keeperOf(await tabs.openLasting(600_000))
})
afterEach(() => tabs.close())

const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const stored = async (path: string): Promise<string> => textOrEmpty((await tabs.until(other.getData(path))).data)

test.each(['ifVersion', 'version'])('the %s of an empty cell is a condition', async (name) => {
  const [own, theirs] = [keeper.cell<string>('seat'), other.cell<string>('seat')]
  // In the second round, the cell's node exists.
  for (const _ of range(2)) {
    const condition = { [name]: (await tabs.until(own.get()))?.version }
    await tabs.until(own.delete(condition))
    await tabs.until(theirs.set('Bob', condition))
    expect(await tabs.until(codeOf(own.set('Ann', condition)))).toBe('BadVersion')
    expect(await tabs.until(codeOf(own.delete(condition)))).toBe('BadVersion')
    expect((await tabs.until(own.get()))?.value).toBe('Bob')
    await tabs.until(own.delete())
  }
})

test.each([
  ['in its session', 200],
  ['in the next session', 5000],
])("a store's update %s sees a node that was created again with the same version", async (_, offline) => {
  await tabs.until(other.create('/list', '["old"]'))
  const list = valueStore<string[]>(keeper, '/list', [])
  list.subscribe(() => undefined)
  await tabs.pass(100)
  tab.goOffline(offline)
  await tabs.until(other.delete('/list'))
  await tabs.until(other.create('/list', '["new"]'))
  await tabs.pass(offline - 100)
  await tabs.until(list.update((items) => [...items, 'mine']))
  expect(await stored('/list')).toBe('["new","mine"]')
})

test('sets through a keeper and through its promise are written in order before the first read', async () => {
  const [direct, promised] = [valueStore(keeper, '/new', 0), valueStore(Promise.resolve(keeper), '/new', 0)]
  await tabs.until(Promise.all([promised.set(1), direct.set(2), promised.set(3), direct.update((n) => n * 10)]))
  expect(await stored('/new')).toBe('30')
})

test('a store whose keeper never opens holds up no other store of that path', async () => {
  void valueStore(new Promise<Keeper>(() => undefined), '/new', 0).set(1)
  await valueStore(keeper, '/new', 0).set(2)
  expect(await stored('/new')).toBe('2')
})

test("a mounting form of a keeper's promise keeps the value that another store has loaded", async () => {
  await tabs.until(other.create('/prefs', '{"compact":true}'))
  valueStore(keeper, '/prefs', {}).subscribe(() => undefined)
  await tabs.pass(100)
  const form = valueStore(Promise.resolve(keeper), '/prefs', {})
  form.subscribe(() => undefined)
  void form.set({ compact: false })
  await tabs.pass(100)
  expect([await stored('/prefs'), form.state]).toEqual(['{"compact":true}', { compact: true }])
})

test("a member's updates succeed while it joins again in the next session", async () => {
  const me = await tabs.until(keeper.membership('room').join('0', { id: 'me' }))
  tabs.lag = () => 40
  tab.expire()
  const updates: Promise<unknown>[] = []
  for (const n of range(300)) {
    updates.push(codeOf(me.update(String(n))))
    await tabs.pass(20)
  }
  const lastCall = tabs.server.now
  expect(new Set(await tabs.until(Promise.all(updates)))).toEqual(new Set(['resolved']))
  // Updates that come faster than they are written build no backlog.
  expect(tabs.server.now - lastCall).toBeLessThan(500)
  expect(await stored('/tk/groups/room/me')).toBe('299')
})

test('data that is too large for a member fails alone, and is not used in the next session', async () => {
  const me = await tabs.until(keeper.membership('room').join('0', { id: 'me' }))
  const updates = [me.update('1'), me.update(new Uint8Array(2_000_000))].map(codeOf)
  expect(await tabs.until(Promise.all(updates))).toEqual(['resolved', 'TooLarge'])
  tab.expire()
  await tabs.pass(2000)
  expect(await stored('/tk/groups/room/me')).toBe('1')
})

test('a burst of creates below missing parents keeps its order, and takes as long as a few', async () => {
  tabs.lag = () => 50
  const timeOf = async (count: number): Promise<number> => {
    const start = tabs.server.now
    const options = { mode: 'persistentSequential', parents: true } as const
    const created = await tabs.until(
      Promise.all(range(count).map(() => keeper.create(`/${count}/log/`, null, options))),
    )
    const paths = created.map(({ path }) => path)
    expect(paths).toEqual(paths.toSorted())
    return tabs.server.now - start
  }
  expect(await timeOf(60)).toBe(await timeOf(2))
})

test('a write below a node follows the create that has to make its parents', async () => {
  const writes = [keeper.create('/a/b', null, { parents: true }), keeper.create('/a/b/c', 'child')]
  await tabs.until(Promise.all(writes))
  expect(await stored('/a/b/c')).toBe('child')
})

test('a copy of an argument keeps cycles, shared references and objects that are not data', () => {
  const { signal } = new AbortController()
  let wide: unknown[] = []
  for (const _ of range(60)) wide = [wide, wide]
  const given = Object.assign(JSON.parse('{"__proto__":[1]}'), { signal, wide, due: new Date(5) })
  given.self = given
  const copy = copyArgument(given)
  given.due.setTime(6)
  expect([copy.self === copy, copy.signal === signal, copy.wide[0] === copy.wide[1]]).toEqual([true, true, true])
  expect([copy.wide === wide, copy.due.getTime(), Object.keys(copy)[0]]).toEqual([false, 5, '__proto__'])
})
