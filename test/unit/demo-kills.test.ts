import { expect, test } from 'vitest'
import { orderKill } from '../../demo/kills.ts'
import { type Keeper, KeeperError } from '../../src/index.ts'

/** Returns a keeper whose first write loses its connection, and the orders that it has committed. */
function interrupted(when: 'before the commit' | 'after the commit') {
  const committed: string[] = []
  let isFirst = true
  const keeper = {
    state: 'connected',
    sync: async () => {},
    create: async () => {},
    exists: async () => (committed.length === 0 ? null : {}),
    getData: async () => ({ data: new TextEncoder().encode(committed.at(-1)) }),
    async setData(_path: string, order: string) {
      if (!isFirst || when === 'after the commit') committed.push(order)
      if (!isFirst) return
      isFirst = false
      throw new KeeperError('ConnectionLoss', 'the leader is gone')
    },
  }
  return { keeper: keeper as unknown as Keeper, committed }
}

for (const when of ['before the commit', 'after the commit'] as const)
  test(`a kill is ordered exactly once if the connection drops ${when}`, async () => {
    const { keeper, committed } = interrupted(when)
    await orderKill(() => keeper, 7)
    expect(committed.map((order) => Number.parseInt(order, 10))).toEqual([7])
  })
