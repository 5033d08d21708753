// What `Store` promises. This file also runs in workerd, so it imports nothing of Node.
import { utf8 } from '../../../src/base/bytes.ts'
import { type KeyRange, type Store, textOf, withPrefix } from '../../../src/server/store.ts'

function same(actual: unknown, expected: unknown): void {
  const [is, should] = [actual, expected].map((value) => JSON.stringify(value))
  if (is !== should) throw new Error(`expected ${should}, but it is ${is}`)
}

const at = async (store: Store, key: string): Promise<string | null> => textOf(await store.get(key))
const changesOf = (values: Readonly<Record<string, string | null>>): Map<string, Uint8Array | null> =>
  new Map(Object.entries(values).map(([key, value]) => [key, value === null ? null : utf8(value)]))

async function keysIn(store: Store, range: KeyRange): Promise<string[]> {
  const keys: string[] = []
  for await (const [key] of store.entries(range)) keys.push(key)
  return keys
}

/** Each rule gets two processes' handles of one store, or one handle twice, and an unused key. */
export const STORE_CONTRACT: Readonly<Record<string, (a: Store, b: Store, key: string) => Promise<void>>> = {
  async 'creates, verifies, replaces and deletes only from the expected value'(a, b, key) {
    const steps = [
      [null, null, true],
      ['1', '1', false],
      [null, '1', true],
      [null, '2', false],
      [null, null, false],
      ['1', '1', true],
      ['0', '2', false],
      ['1', 'ü', true],
      ['1', null, false],
      ['ü', null, true],
    ] as const
    for (const [i, [expected, value, outcome]] of steps.entries())
      same([i, await (i % 2 ? a : b).swap({ key, expected, value })], [i, outcome])
    same(await at(a, key), null)
  },

  async 'writes the other keys with the swap, or not at all'(a, b, key) {
    const [x, y] = [`${key}/x`, `${key}/y`]
    await a.swap({ key, expected: null, value: '1', changes: changesOf({ [x]: 'x' }) })
    const changes = changesOf({ [x]: null, [y]: 'y' })
    await b.swap({ key, expected: '0', value: '2', changes })
    same([await at(a, x), await at(a, y)], ['x', null])
    await b.swap({ key, expected: '1', value: '2', changes })
    same([await at(a, x), await at(a, y)], [null, 'y'])
  },

  async 'applies pipelined swaps in order, and none that builds on a refused one'(a, b, key) {
    const chain = (store: Store, name: string): Promise<boolean>[] =>
      Array.from({ length: 50 }, (_, i) => {
        const changes = changesOf({ [`${key}/${100 + i}`]: name })
        return store.swap({ key, expected: i === 0 ? null : name + (i - 1), value: name + i, changes })
      })
    const outcomes = await Promise.all([chain(a, 'a'), chain(b, 'b')].map((swaps) => Promise.all(swaps)))
    same(outcomes.map((all) => all.filter(Boolean).length).sort(), [0, 50])
    const winner = outcomes[0]?.[0] ? 'a' : 'b'
    for await (const [, value] of a.entries(withPrefix(`${key}/`))) same(textOf(value), winner)
  },

  async 'loses no increment of racing writers'(a, b, key) {
    const increment = async (store: Store, counter: string): Promise<void> => {
      for (let left = 15; left > 0;) {
        const expected = await at(store, counter)
        if (await store.swap({ key: counter, expected, value: String(Number(expected) + 1) })) left -= 1
      }
    }
    const counters = [1, 2, 3].map((n) => key + n)
    await Promise.all([a, b, a, b].flatMap((store) => counters.map((counter) => increment(store, counter))))
    same(await Promise.all(counters.map((counter) => at(b, counter))), ['60', '60', '60'])
  },

  async 'reads long ranges in both directions, in the order of the bytes'(a, b, key) {
    const keys = Array.from({ length: 300 }, (_, i) => `${key}/${'-0Aa'[i % 4]}${1000 + i}`).sort()
    const changes = changesOf(Object.fromEntries(keys.map((one) => [one, one])))
    await a.swap({ key, expected: null, value: '1', changes })
    const range = { gte: keys[1] as string, lt: keys.at(-1) as string }
    same(await keysIn(b, range), keys.slice(1, -1))
    same(await keysIn(b, { ...range, reverse: true }), keys.slice(1, -1).reverse())
  },

  async 'keeps any bytes, and purges only what was deleted'(a, b, key) {
    const bytes = Uint8Array.from({ length: 70_000 }, (_, i) => i * 7).subarray(3)
    await a.swap({ key, expected: null, value: '1', changes: new Map([[`${key}/`, bytes]]) })
    await b.purge([withPrefix(key), withPrefix(`${key}/`)])
    same([await at(a, key), [...((await a.get(`${key}/`)) ?? [])]], ['1', [...bytes]])
  },
}
