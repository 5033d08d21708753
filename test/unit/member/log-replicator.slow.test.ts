import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { LogReplicator, type RecordedReplica } from '../../../src/member/server-log/replicator.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { deriveSecretKeys, type SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { FakeReplica, QUIET_SERVERS } from './fake-replica.ts'

const ensemble = 'e'.repeat(32) as EnsembleId
let folder: string
let server: SignalServer
let key: SecretKeys
let now = 0
const open: LogReplicator[] = []
beforeEach(async () => {
  now = 0
  folder = await mkdtemp(join(tmpdir(), 'log-replicator-'))
  server = await start({ firstStart: true, keepBytesPerEnsemble: 60_000 })
  key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
})
afterEach(async () => {
  for (const one of open.splice(0)) one.close()
  await server.close()
  await rm(folder, { recursive: true, force: true })
})

const start = (options: object, port = 0): Promise<SignalServer> =>
  SignalServer.start({ listen: { host: '127.0.0.1', port }, keep: folder, ...options })

/** A replica whose log is a list of texts. */
class Texts extends FakeReplica implements RecordedReplica {
  readonly texts: string[] = []
  readonly snapshots: number[] = []
  readonly taken: string[] = []

  override nextRecord = async (end: string | null, fromSnapshot: boolean): Promise<ServerLogRecord | null> => {
    const snapshot = end === null || fromSnapshot
    const at = snapshot ? 0 : Number(end)
    while (at >= this.texts.length) await new Promise((resolve) => setTimeout(resolve, 5))
    if (snapshot) this.snapshots.push(this.texts.length)
    const content = [new Uint8Array(10_000)]
    return { snapshot, end: String(snapshot ? this.texts.length : at + 1), content }
  }
  override lacksRecords = async (end: string): Promise<boolean> => {
    return Number(end) > this.texts.length
  }
  override takeRecords = async (records: readonly ServerLogRecord[]): Promise<boolean> => {
    this.taken.push(...records.map(({ end }) => end))
    return true
  }
}

function replicator(replica: RecordedReplica, keeps = () => true): LogReplicator {
  const url = `ws://127.0.0.1:${server.address.port}`
  const servers = {
    get keepers() {
      return keeps() ? [url] : []
    },
    socket: () => new WebSocket(url),
    hurry: false,
    ...QUIET_SERVERS,
  }
  const one = new LogReplicator({ servers, key, ensemble, replica, now: () => now })
  open.push(one)
  return one
}

/** Lets time pass, until the condition holds. */
const ticking =
  (one: LogReplicator, isAlone = true) =>
  async (): Promise<void> => {
    now += 250
    one.ticked(() => isAlone)
  }

describe('the log of an ensemble at a signaling server', () => {
  test('is written while the replica leads, resumes after an outage, and starts over when it is full', async () => {
    const replica = new Texts()
    const leader = replicator(replica)
    const tick = ticking(leader)
    replica.texts.push('a')
    await tick()
    expect(server.health.kept.ensembles).toBe(0)
    leader.changed({ role: 'leading', serving: true, electorate: [] })
    const kept = async () => {
      await tick()
      return server.health.kept.bytes
    }
    await expect.poll(kept).toBeGreaterThan(10_000)
    replica.texts.push('b')
    await expect.poll(kept).toBeGreaterThan(20_000)
    const { port } = server.address
    await server.close()
    server = await start({ keepBytesPerEnsemble: 60_000 }, port)
    replica.texts.push('c')
    await expect.poll(kept).toBeGreaterThan(30_000)
    expect(replica.snapshots).toEqual([1])
    replica.texts.push(...'defgh')
    await expect.poll(async () => (await kept()) && replica.snapshots).toEqual([1, 8])
  })

  test('is read after two seconds by a replica that is alone, and later by one that is not', async () => {
    const [writes, reads] = [new Texts(), new Texts()]
    writes.texts.push('a')
    const leader = replicator(writes)
    leader.changed({ role: 'leading', serving: true, electorate: [] })
    leader.ticked(() => true)
    await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(10_000)
    for (const [isAlone, least] of [
      [true, 2000],
      [false, 15_000],
    ] as const) {
      const one = replicator(reads)
      const began = now
      one.changed({ role: 'looking', serving: false, electorate: [] })
      const taken = async () => {
        if (now - began < least - 250) {
          now += 250
          one.ticked(() => isAlone)
          expect(reads.taken).toEqual([])
        } else await ticking(one, isAlone)()
        return reads.taken.splice(0)
      }
      await expect.poll(taken, { interval: 10 }).toEqual(['1'])
      one.close()
    }
  })
})
