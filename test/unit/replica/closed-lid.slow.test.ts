import { expect, test } from 'vitest'
import { TIMES } from '../../../src/base/limits.ts'
import { Server } from '../../../src/sessions/server.ts'
import type { Node } from '../../simulation/node.ts'
import { Scene } from '../../simulation/witness/scene.ts'
import { isServed, votesThere } from '../../simulation/witness/states.ts'

const leads = ({ replica }: Node): boolean => replica?.peer.role.kind === 'leading'

/** Returns the milliseconds without a leader, or null if this seed has only one device. */
async function closeLeadersLid(seed: number): Promise<number | null> {
  const ignore = (): void => undefined
  const rules = { checkers: null, makeServer: () => new Server(), check: ignore, stored: ignore, written: () => 0 }
  const scene = new Scene(seed, null, rules)
  scene.asks = ignore
  let took: number | null = null
  const { failure } = await scene.play(async () => {
    if (new Set(scene.nodes.map(({ options }) => options.browser)).size < 2) return
    const isIdle = (node: Node): boolean => votesThere(node) && node.lull === TIMES.lullAcrossDevices
    expect(await scene.until(120_000, () => scene.nodes.every(isIdle))).toBe(true)
    const leader = scene.nodes.find(leads) as Node
    const closedAt = scene.world.now
    scene.freeze(leader, null)
    await scene.until(20_000, () => scene.nodes.some((node) => node !== leader && leads(node) && isServed(node)))
    took = scene.world.now - closedAt
  })
  expect(failure).toBeNull()
  return took
}

test('with the vote at a server, a lid that closes at the start of a lull costs at most five seconds', async () => {
  const times: number[] = []
  for (let seed = 1; seed <= 30; seed++) {
    const took = await closeLeadersLid(seed)
    if (took !== null) times.push(took)
  }
  expect(times.length).toBeGreaterThan(10)
  expect(Math.max(...times)).toBeLessThanOrEqual(5000)
})
