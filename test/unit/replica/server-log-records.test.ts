import { expect, test } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { formatZxid, makeZxid } from '../../../src/base/zxid.ts'
import { readRecords, type ServerLogEnd, snapshotRecord } from '../../../src/replica/server-log/records.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { ENSEMBLE } from './tabs.ts'

test('a page that takes over the log of a non-voting witness gets all entries from before its epoch', () => {
  const base = makeZxid(4, 2)
  const entries = [makeZxid(4, 3), makeZxid(4, 4), makeZxid(6, 1)].map(
    (zxid): Entry => ({ zxid, kind: 'txn', bytes: new Uint8Array(1) }),
  )
  // The witness has just entered epoch 6, and has not heard yet that 4:4 is committed.
  const led = { epoch: 6, leader: 2 as ReplicaId, incarnation: 1, after: makeZxid(4, 4) }
  const witness = { replica: 7 as ReplicaId, accepted: 6, committed: makeZxid(4, 3), config: null, demoted: false }
  const end: ServerLogEnd = { ensemble: ENSEMBLE, epoch: 6, led, last: makeZxid(6, 1), witness }
  const kept = readRecords([snapshotRecord(end, { lineage: [led], base, config: null, chunks: [], entries }, false)])
  expect(kept.entries.map(({ zxid }) => formatZxid(zxid))).toEqual(['4:3', '4:4'])
  expect([kept.end.epoch, kept.end.last]).toEqual([6, led.after])
})
