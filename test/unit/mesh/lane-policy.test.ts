import { expect, test } from 'vitest'
import { LanePolicy } from '../../../src/mesh/lane-policy.ts'

/** Sends for two minutes. `path` returns the kB/s with so many groups, and whether SCTP is backlogged. */
function send(path: (groups: number, round: number) => readonly [number, boolean]) {
  const policy = new LanePolicy()
  let groups = 0
  let added = 0
  for (let round = 0; round < 240; round++) {
    const [rate, isBacklogged] = path(groups, round)
    const decision = policy.measured({ bytes: 500 * rate, ms: 500, isBacklogged }, groups < 3, 500 * round)
    if (decision === 'undo') groups--
    if (decision !== 'add') continue
    groups++
    added++
    policy.connected()
  }
  return { groups, added }
}

test('a clean link keeps one connection: when it is full, in slow start, and limited by the CPU', () => {
  expect(send(() => [250, false]).added).toBe(0)
  expect(send((_, round) => [Math.min(2500, 50 * 2 ** round), round < 6]).added).toBe(0)
  expect(send(() => [20_000, true]).added).toBe(0)
})

test('under loss, lanes are added until the path or the limit is reached', () => {
  expect(send((groups) => [150 + 1000 * groups, groups < 2])).toEqual({ groups: 2, added: 2 })
  expect(send((groups) => [80 + 400 * groups, true])).toEqual({ groups: 3, added: 3 })
})

test('lanes that add no goodput are closed, and are retried with a backoff', () => {
  expect(send(() => [500, true])).toEqual({ groups: 0, added: 5 })
})

test('the backoff ends early if the goodput collapses after lanes were closed', () => {
  // The first burst of loss costs little, so lanes add nothing. The next one cripples the link.
  const collapsesAt = 9
  let slowRounds = 0
  const sent = send((groups, round) => {
    if (groups > 0) return [2200, false]
    if (round < collapsesAt) return [2100, true]
    slowRounds++
    return [300, true]
  })
  expect(sent).toEqual({ groups: 1, added: 2 })
  expect(slowRounds).toBeLessThanOrEqual(2)
})
