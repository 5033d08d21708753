import { expect, test } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { TIMES } from '../../../src/base/limits.ts'
import { witnessId } from '../../../src/base/witness-id.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { Pause } from '../../../src/replica/server-log/pause.ts'
import type { WitnessStart } from '../../../src/replica/server-log/witness-log.ts'
import type { Peer } from '../../../src/zab/peer.ts'

const ensemble = '0123456789abcdef0123456789abcdef' as EnsembleId
const WITNESS = witnessId(ensemble, 7)
const PAGE = 1 as ReplicaId
const RECORD = makeZxid(1, 5)

interface Setting {
  readonly voters?: readonly ReplicaId[]
  readonly oldVoters?: readonly ReplicaId[]
  /** The zxid of the last configuration record in the server log. */
  readonly atServer?: number
  readonly startsAs?: string
  readonly leadsEpoch?: number
}

/** A page starts the witness, which has promised epoch 3, and then leads. */
function elected({ voters = [WITNESS], oldVoters, atServer = RECORD, startsAs = 'looking', leadsEpoch = 4 }: Setting) {
  const configs = [{ entry: { zxid: RECORD }, config: { ensemble, voters, oldVoters: oldVoters ?? null } }]
  const links = new Map([[WITNESS, {}]])
  const peer = {
    history: { configs },
    role: { kind: startsAs },
    acceptedEpoch: 2,
    links,
    now: 0,
    options: { timing: TIMES },
  }
  const start = { replica: WITNESS, accepted: 3, config: { zxid: atServer } }
  const pause = new Pause(peer as unknown as Peer, start as WitnessStart)
  pause.measured(25_000)
  const learners = new Map<ReplicaId, object>()
  Object.assign(peer.role, { kind: 'leading', phase: 'broadcast', epoch: leadsEpoch, learners })
  return { pause, peer, learners }
}

test('a lone leader learns of the pause immediately, and once', () => {
  const { pause } = elected({})
  expect([pause.take(), pause.take()]).toEqual([25_000, null])
})

test.each<[string, Setting]>([
  ['a page has the vote', { voters: [PAGE] }],
  ['the vote is moving to the server', { oldVoters: [PAGE] }],
  ['the vote is moving away from the server', { voters: [PAGE], oldVoters: [WITNESS] }],
  ['the server log lacks the record that gives it the vote', { atServer: RECORD - 1 }],
  ['the page has led before it started the witness', { startsAs: 'leading' }],
  ['the page may have led another epoch since', { leadsEpoch: 5 }],
])('an unused lease proves no pause if %s', (_, setting) => {
  expect(elected(setting).pause.take()).toBeNull()
})

test("only the server's latest measurement counts", () => {
  const { pause } = elected({})
  pause.measured(undefined)
  expect(pause.take()).toBeNull()
})

test('a leader waits until each linked member has had time to report its sessions', () => {
  const { pause, peer, learners } = elected({})
  peer.links.set(PAGE, {})
  peer.now = 5000
  expect(pause.take()).toBeNull()
  learners.set(PAGE, { stage: 'active', activeAt: peer.now })
  expect(pause.take()).toBeNull()
  peer.now += TIMES.steady
  expect(pause.take()).toBe(25_000)
})
