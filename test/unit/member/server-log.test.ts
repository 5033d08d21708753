import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import type { EnsembleId } from '../../../src/base/ids.ts'
import type { RecordedReplica } from '../../../src/member/server-log/replicator.ts'
import { openLog, writeLog } from '../../../src/member/server-log/server-log-chunk.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { asPreviousRelease, FakeReplica, QUIET_SERVERS } from './fake-replica.ts'

/** A leader whose whole log is one snapshot, which ends so. `replaces`: it lacks what is there. */
const leader = (own: string, replaces: boolean, did: string[]): RecordedReplica => ({
  ...new FakeReplica(),
  nextRecord: async (end) =>
    end === own
      ? null
      : { snapshot: true, end: own, replaces: replaces && end !== null, content: [new Uint8Array(100)] },
  setRecordsAside: async (records) => void did.push(`copies ${records.map(({ end }) => end)}`),
})

let folder: string
let server: SignalServer
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'server-log-'))
  server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart: true })
})
afterEach(async () => {
  await server.close()
  await rm(folder, { recursive: true, force: true })
})

/** Opens the log. The connection closes after `frames` binary frames, as when a page dies. */
async function open(replica: RecordedReplica, frames = Number.POSITIVE_INFINITY) {
  const url = `ws://127.0.0.1:${server.address.port}`
  const key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  const socket = new WebSocket(url)
  const servers = { keepers: [url], ...QUIET_SERVERS, socket: () => socket, hurry: false }
  const ensemble = 'e'.repeat(32) as EnsembleId
  const parts = { servers, key, ensemble, replica, now: () => performance.now() }
  const log = await openLog(parts, url, new AbortController().signal, { waitsSince: null, download: null })
  const send = socket.send.bind(socket)
  let left = frames
  socket.send = ((data: Uint8Array) =>
    left-- > 0 ? send(asPreviousRelease(data)) : socket.close()) as typeof socket.send
  return log
}

async function lead(replica: RecordedReplica, did: string[] = []): Promise<void> {
  const clock = { now: () => 0, wait: async (ms: number) => void did.push(`waits ${ms} ms`) }
  await writeLog(
    await open(replica),
    replica,
    { fromSnapshot: false, offersVote: false, slot: { pending: null } },
    clock,
  )
}

/** Leaves the first three blocks of a record at the server. */
async function appendHalfARecord(): Promise<void> {
  const log = await open(leader('', false, []), 3)
  const record = { snapshot: false, end: '{"last":9}', content: [new Uint8Array(200_000)] }
  await expect(log.append(record)).rejects.toMatchObject({ reason: 'closed' })
  await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(3 * 16 * 1024)
}

for (const isCut of [false, true]) {
  const log = isCut ? 'a log that ends in half a record' : 'the log at a server'

  test(`a leader that lacks records of ${log} overwrites them only after a wait and a backup`, async () => {
    const did: string[] = []
    await lead(leader('{"last":1}', false, did), did)
    if (isCut) await appendHalfARecord()
    await lead(leader('{"last":2}', true, did), did)
    expect(did).toEqual(['waits 10000 ms', 'copies {"last":1}'])
    const reader = await open(leader('', false, did))
    expect(await reader.wholeEnd()).toBe('{"last":2}')
    reader.close()
  })

  test(`a leader that was restored from before the vote moved takes over ${log}`, async () => {
    const voted = '{"last":1,"witness":{"replica":7}}'
    await lead(leader(voted, false, []))
    if (isCut) await appendHalfARecord()
    const taken: string[] = []
    await lead({
      ...leader('{"last":2}', false, []),
      lacksRecords: async () => true,
      takeRecords: async (records) => taken.push(...records.map(({ end }) => end)) > 0,
    })
    expect(taken).toEqual([voted])
  })
}
