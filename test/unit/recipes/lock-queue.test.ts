import { describe, expect, test } from 'vitest'
import { blockerOf, countHolders, sortContenders } from '../../../src/recipes/lock-queue.ts'
import { fromNodeName, toNodeName } from '../../../src/recipes/node-name.ts'

const contendersOf = (...names: string[]) => sortContenders(names)
const x = (sequence: number, nonce = 'ab') => `exclusive-${nonce}-${String(sequence).padStart(10, '0')}`
const s = (sequence: number, nonce = 'cd') => `shared-${nonce}-${String(sequence).padStart(10, '0')}`

describe('the queue of a lock', () => {
  test('is in the order of the sequence numbers, whatever the nonces; other nodes are left out', () => {
    expect(
      contendersOf(x(10, 'aa'), 'stranger', s(2, 'ff'), 'exclusive-', x(9, '00')).map(({ sequence }) => sequence),
    ).toEqual([2, 9, 10])
  })

  test('has the contenders of kazoo and Curator, too', () => {
    const names = [
      'aa__rlock__0000000001',
      '_c_aa-lock-0000000002',
      'lock-0000000003',
      'bb__lock__0000000004',
      '_c_cc-__READ__0000000005',
    ]
    const places = contendersOf(...names, '_c_dd-__WRIT__0000000006', 'block-0000000007', 'a__lock__x')
    expect(places.map(({ mode }) => mode)).toEqual([
      'shared',
      'exclusive',
      'exclusive',
      'exclusive',
      'shared',
      'exclusive',
    ])
    expect(places.map(({ sequence }) => sequence)).toEqual([1, 2, 3, 4, 5, 6])
  })

  test('an exclusive contender waits for the one before it, a shared one for the nearest exclusive one', () => {
    const places = contendersOf(s(1), s(2), x(3), s(4), s(5), x(6))
    expect(places.map((_, own) => blockerOf(places, own)?.sequence ?? null)).toEqual([null, null, 2, 3, 3, 5])
    expect(countHolders(places)).toBe(2)
    expect(countHolders(contendersOf(x(1), s(2)))).toBe(1)
    expect(countHolders(contendersOf(s(1), s(2)))).toBe(2)
    expect(countHolders([])).toBe(0)
  })
})

test('any name round-trips through one path element', () => {
  for (const name of ['doc:7', 'a/b', '..', '.', 'zookeeper', 'ä 🜁', '%', 'x'.repeat(256)]) {
    const element = toNodeName('name', name)
    expect(element).not.toMatch(/\/|^\.{1,2}$|^zookeeper$/)
    expect(fromNodeName(element)).toBe(name)
  }
  for (const name of ['', 'x'.repeat(257), '\ud800']) expect(() => toNodeName('name', name)).toThrow(/^name must be/)
  expect(fromNodeName('%zz'), 'another page wrote it').toBe('%zz')
})
