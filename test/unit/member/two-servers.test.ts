import { expect, test } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { LogReplicator, type LogReplicatorParts, type PageVoter } from '../../../src/member/server-log/replicator.ts'

test('a page votes at a second server only when it has ended its vote at the first one', async () => {
  // The worker's witness may have ended by itself, and then it would begin another one.
  const vote = {
    mayMove: () => true,
    reached: () => undefined,
    runWitness: async () => true,
    endWitness: async () => undefined,
  }
  const voters: PageVoter[] = []
  const parts = {
    servers: { keepers: ['wss://one/', 'wss://two/'], status: [], roundTrip: 0 },
    ensemble: 'e'.repeat(32) as EnsembleId,
    replica: { vote, setQuota: async () => undefined },
    now: () => 0,
    code: async () => ({
      openLog: async () => ({ summary: { quota: 1e9 } }),
      writeLog: (_: unknown, replica: { readonly vote: PageVoter }) => new Promise(() => voters.push(replica.vote)),
    }),
  }
  const replicator = new LogReplicator(parts as unknown as LogReplicatorParts)
  replicator.changed({ role: 'leading', serving: true, electorate: [] })
  replicator.ticked(() => true)
  await expect.poll(() => voters.length).toBe(2)
  const [one, two] = voters as [PageVoter, PageVoter]
  expect(await Promise.all([one.runWitness('{}', 0), two.runWitness('{}', 0)])).toEqual([true, false])
  expect(await two.runWitness('{}', 0)).toBe(false)
  await one.endWitness('over')
  expect(await two.runWitness('{}', 0)).toBe(true)
})
