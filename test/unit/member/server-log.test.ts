import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import type { EnsembleId } from '../../../src/base/ids.ts'
import type { RecordedReplica } from '../../../src/member/server-log/replicator.ts'
import { openLog, writeLog } from '../../../src/member/server-log/server-log-chunk.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'

/** A leader whose whole log is one snapshot, which ends so. `replaces`: it lacks what is there. */
const leader = (own: string, replaces: boolean, did: string[]): RecordedReplica => ({
  nextRecord: async (end) =>
    end === own ? null : { snapshot: true, end: own, replaces, content: [new Uint8Array(100)] },
  setRecordsAside: async (records) => did.push(`copies ${records.map(({ end }) => end)}`),
  lacksRecords: async () => false,
  takeRecords: async () => false,
})

test('a leader replaces what it lacks of the log at a server only after a pause, and with a copy', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'kept-log-'))
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart: true })
  onTestFinished(async () => {
    await server.close()
    await rm(folder, { recursive: true, force: true })
  })
  const url = `ws://127.0.0.1:${server.address.port}`
  const key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  const servers = { keepers: [url], status: [], socket: () => new WebSocket(url), hurry: false }
  const did: string[] = []
  const open = (replica: RecordedReplica) =>
    openLog({ servers, key, ensemble: 'e'.repeat(32) as EnsembleId, replica }, url, new AbortController().signal)
  const clock = { now: () => 0, wait: async (ms: number) => void did.push(`waits ${ms} ms`) }
  for (const [end, replaces] of [
    ['{"last":1}', false],
    ['{"last":2}', true],
  ] as const) {
    const replica = leader(end, replaces, did)
    await writeLog(await open(replica), replica, { fromSnapshot: false, offersVote: false }, clock)
  }
  expect(did).toEqual(['waits 10000 ms', 'copies {"last":1}'])
  const log = await open(leader('', false, did))
  expect(log.end).toBe('{"last":2}')
  log.close()
})
