// What a change costs in a store that has many pending changes or many members.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { membersStore, valueStore } from '../../../src/stores/index.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'

let ensemble: TestEnsemble
beforeEach(() => {
  ensemble = new TestEnsemble()
})
afterEach(() => ensemble.close())

test.each(['a keeper', 'the promise of one'])(
  'with %s, a burst of updates calls each function a few times',
  async (kind) => {
    const opening = ensemble.open()
    const store = valueStore(kind === 'a keeper' ? await opening : opening, '/sum', 0)
    const shown: number[] = []
    store.subscribe((sum) => shown.push(sum))
    const add = vi.fn((sum: number) => sum + 1)
    await Promise.all(Array.from({ length: 200 }, () => store.update(add)))
    expect(shown).toEqual(Array.from({ length: 201 }, (_, at) => at))
    expect(new TextDecoder().decode((await (await opening).getData('/sum')).data ?? undefined)).toBe('200')
    expect(add.mock.calls.length / 200).toBeLessThanOrEqual(5)
  },
)

test('a member that has not changed keeps its object, also when its position changes', async () => {
  const keeper = await ensemble.open()
  const group = keeper.membership('room')
  const [, changing] = await Promise.all(['b', 'c'].map((id) => group.join('{"at":[0]}', { id })))
  const store = membersStore(keeper, 'room')
  store.subscribe(() => undefined)
  await expect.poll(() => store.state.members).toHaveLength(2)
  const [unchanged] = store.state.members
  await Promise.all([group.join('1', { id: 'a' }), changing?.update('2')])
  await expect.poll(() => store.state.members.map(({ data }) => data)).toEqual([1, { at: [0] }, 2])
  expect(store.state.members[1]).toBe(unchanged)
})
