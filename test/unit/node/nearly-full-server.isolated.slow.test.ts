// @module-tag full
import { randomBytes } from 'node:crypto'
import { expect, test } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { Device, Server, write } from './networked-devices.ts'

const QUOTA = 1_000_000
const NEARLY_FULL = expect.stringMatching(/^NotKept: The signaling server .* is nearly full.*raise the quota/)

async function isVoteAtServer(keepers: readonly Keeper[]): Promise<boolean> {
  const all = await Promise.all(keepers.map((keeper) => keeper.inspect()))
  const replicas = all.map(({ replica }) => replica)
  return all.every(({ voters }) => voters.length === 1 && voters.every((voter) => !replicas.includes(voter)))
}

test('every device is told when a nearly full server hands back the vote, and when it takes it again', async () => {
  const server = await Server.startStoring({ keepBytesPerEnsemble: QUOTA })
  const devices = [await Device.at(server), await Device.at(server)] as const
  const keepers = [await devices[0].open(), await devices[1].open()] as const
  await expect.poll(() => isVoteAtServer(keepers)).toBe(true)
  const [keeper] = keepers
  const paths: string[] = []
  // The log ends between the nine tenths at which the vote leaves, and the quota.
  while (server.health.kept.bytes < 0.92 * QUOTA) {
    const { bytes } = server.health.kept
    paths.push((await keeper.create(`/n${paths.length}`, randomBytes(20_000))).path)
    await expect.poll(() => server.health.kept.bytes, { interval: 5 }).toBeGreaterThanOrEqual(bytes + 20_000)
  }
  await write(keeper, '/last')
  for (const { notices } of devices) await expect.poll(() => notices).toContainEqual(NEARLY_FULL)
  expect(await isVoteAtServer(keepers)).toBe(false)

  await keeper.multi(paths.map((path) => ({ op: 'delete', path })))
  await expect.poll(() => isVoteAtServer(keepers)).toBe(true)
  for (const { notices } of devices) {
    await expect.poll(() => notices).toContainEqual(expect.stringMatching(/^Over: .* stores new data again/))
    expect(notices.filter((notice) => notice.startsWith('NotKept'))).toEqual([NEARLY_FULL])
  }
})
