import { expect, test } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { OlderVoters } from '../../../src/member/older-voters.ts'
import type { StateChange } from '../../../src/replica/api.ts'
import type { Signal } from '../../../src/signaling/signal.ts'

const PHONE = 7 as ReplicaId
const head = { ensemble: 'a'.repeat(32) as EnsembleId, from: PHONE, incarnation: 1, version: VERSION - 1 }
const votes: Signal = { ...head, kind: 'announce', stands: 'votes' }
const leads: Signal = { ...head, kind: 'announce', stands: 'leads' }
const ends: Signal = { ...head, kind: 'outdated', stands: 'leads', device: 'the phone' }

test.each<[string, readonly number[], readonly Signal[], boolean]>([
  ['has a vote in the own log', [7], [votes], true],
  ['has ended with its vote', [7], [ends], true],
  ['claims a vote, and the own log is empty', [], [votes], true],
  ['leads with the vote of another', [9], [leads], true],
  ['has led with the vote of another, and has ended', [9], [leads, ends], false],
  ['claims a vote that the own log gives to another', [9], [votes], false],
  ['has been updated', [7], [ends, { ...votes, version: VERSION }], false],
])('whether a replica without a leader blames an older member that %s', (_, electorate, signals, isBlamed) => {
  const older = new OlderVoters(0)
  older.changed({ role: 'looking', serving: false, electorate } as StateChange, 0)
  for (const signal of signals) older.heard(signal, 0)
  expect([older.ticked(1000), older.ticked(5000)?.peer, older.ticked(6000)]).toEqual([
    null,
    isBlamed ? PHONE : undefined,
    null,
  ])
})
