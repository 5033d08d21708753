import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { Compactor } from '../../../src/member/server-log/compactor.ts'
import type { RecordedReplica } from '../../../src/member/server-log/replicator.ts'
import type { SealedLog } from '../../../src/member/server-log/sealed-log.ts'
import { openLog, writeLog } from '../../../src/member/server-log/server-log-chunk.ts'
import { type VotingReplica, voteWith } from '../../../src/member/server-log/server-vote.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { stillHeld } from '../replica/garbage.ts'
import { FakeReplica, QUIET_SERVERS } from './fake-replica.ts'

// A page may lead for weeks, so it must not keep what it has given to a server.

const RECORDS = 40

const REPLICA: RecordedReplica = new FakeReplica()
const now = (): number => performance.now()

const VOTER: VotingReplica = {
  runWitness: async () => true,
  nextWrite: async () => null,
  witnessHeard: async () => 0,
  endWitness: async () => undefined,
}

async function openAtServer(): Promise<SealedLog> {
  const folder = await mkdtemp(join(tmpdir(), 'kept-memory-'))
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart: true })
  const over = new AbortController()
  onTestFinished(async () => {
    over.abort()
    await server.close()
    await rm(folder, { recursive: true, force: true })
  })
  const url = `ws://127.0.0.1:${server.address.port}`
  const key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  const servers = { keepers: [url], ...QUIET_SERVERS, socket: () => new WebSocket(url), hurry: false }
  return openLog({ servers, key, ensemble: 'e'.repeat(32) as EnsembleId, replica: REPLICA, now }, url, over.signal, {
    waitsSince: null,
    download: null,
  })
}

async function vote(voter: VotingReplica): Promise<void> {
  const log = await openAtServer()
  await voteWith(log, '{}', voter, new Compactor(log, { snapshots: REPLICA, slot: { pending: null }, now }))
}

/** Gives RECORDS records. When it is asked for one more, it counts those that are still held. */
class Records {
  readonly given: WeakRef<ServerLogRecord>[] = []
  held = Number.NaN

  async next(snapshot = this.given.length === 0): Promise<ServerLogRecord | null> {
    if (this.given.length === RECORDS) {
      this.held = await stillHeld(this.given)
      return null
    }
    const record = { snapshot, end: `{"last":${this.given.length}}`, content: [new Uint8Array(100)] }
    this.given.push(new WeakRef(record))
    return record
  }
}

test('a leader does not retain records in memory once a server has stored them', async () => {
  const records = new Records()
  const replica = { ...REPLICA, nextRecord: () => records.next() }
  await writeLog(await openAtServer(), replica, { fromSnapshot: false, offersVote: false, slot: { pending: null } })
  expect(records.held).toBeLessThan(3)
})

test('a leader does not retain records in memory that it has written with the vote of a server', async () => {
  const records = new Records()
  const nextWrite: VotingReplica['nextWrite'] = async () => {
    const record = await records.next()
    return record && { number: records.given.length, record }
  }
  await vote({ ...VOTER, nextWrite })
  expect(records.held).toBeLessThan(6)
})

test('the number of writes in flight to a server does not grow with the number of snapshots', async () => {
  const records = new Records()
  let stored = 0
  let most = 0
  await vote({
    ...VOTER,
    nextWrite: async () => {
      const record = await records.next(records.given.length < RECORDS / 2)
      most = Math.max(most, records.given.length - stored)
      return record && { number: records.given.length, record }
    },
    witnessHeard: async (_, number = stored) => {
      stored = number
      return 0
    },
  })
  expect(most).toBe(4)
})
