// The recorded stores of signaling servers open with today's code.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { TAG_BYTES } from '../../../src/base/server-log-protocol.ts'
import { CLI } from '../../fixtures/prebuilt.ts'
import { type Recording, restoreFolder } from '../../fixtures/recorded-folders.ts'
import { recordedSince } from '../../fixtures/recordings.ts'
import { openedInPlace } from '../../unit/node/recorded.ts'
import { Client, hex, type Message } from './client.ts'
import { LevelHost, PostgresHost, type ServerHost } from './hosts.ts'
import { ask, BLOCKS, blockOf, TOPICS, UPLOADED } from './stored-logs.ts'
import { WorkerdHost } from './workerd.ts'

/** Returns a host with the recorded data, and the summary of its log that the release has sent. */
type Restore = (release: string) => Promise<readonly [ServerHost, Message]>

function endedLater<Host extends ServerHost>(host: Host): Host {
  onTestFinished(() => host.end())
  return host
}

/** Returns code that sets a server's clock to the time of a recording, because its marks expire. */
const clockAt = ({ recordedAt }: Recording<unknown>): string =>
  `{ const { now } = Date; Date.now = () => now() + (${recordedAt - Date.now()}) }`

const commandAt = (recording: Recording<unknown>): readonly string[] => [
  '--import',
  `data:text/javascript,${encodeURIComponent(clockAt(recording))}`,
  ...CLI,
]

const STORES: Readonly<Record<string, Restore>> = {
  async 'a folder'(release) {
    const host = endedLater(new LevelHost())
    const recording = restoreFolder<Message>(release, 'signal-keep', host.keep)
    await openedInPlace(host.keep)
    host.cli = commandAt(recording)
    return [host, recording.seen]
  },
  async 'a database'(release) {
    const host = endedLater(new PostgresHost(1))
    const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-dump-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const recording = restoreFolder<Message>(release, 'signal-postgres', folder)
    await (await host.startDatabase()).query(readFileSync(join(folder, 'dump.sql'), 'utf8'))
    host.cli = commandAt(recording)
    return [host, recording.seen]
  },
  async 'a Durable Object'(release) {
    const host = endedLater(new WorkerdHost('test/integration/servers/recorded-worker.ts'))
    const recording = restoreFolder<Message>(release, 'signal-durable-objects', host.objects)
    host.intro = clockAt(recording)
    return [host, recording.seen]
  },
}

// Release 0.4 was the first with all three stores.
describe.each(recordedSince('0.4'))('release %s', (release) => {
  test.each(Object.entries(STORES))('%s that it has written opens whole', async (_, restore) => {
    const [host, kept] = await restore(release)
    await host.start()
    const { url } = host
    const { whole: topic, retired, cut, uploaded } = TOPICS

    const reader = await Client.log(url, topic)
    expect(reader.kept).toEqual(kept)
    const all = Buffer.concat(BLOCKS)
    expect(Buffer.concat(await reader.read()).equals(all)).toBe(true)
    reader.end = { next: BLOCKS.length, tag: all.subarray(-TAG_BYTES) }
    expect(await reader.append()).toMatchObject({ type: 'stored', next: 21 })
    expect(await ask(url, topic, { type: 'found', topic, claim: hex() })).toMatchObject({ reason: 'founded' })
    expect((await Client.log(url, topic, retired)).kept).toMatchObject({ reason: 'retired' })

    const compacted = await Client.log(url, uploaded)
    expect(compacted.kept).toMatchObject({ first: 2, boundary: 3, next: 4 })
    expect(await compacted.read(2)).toEqual([UPLOADED, blockOf(3)])

    // The incomplete record is discarded, at the latest when another page tries to continue it.
    const stranger = await Client.log(url, cut)
    stranger.end = { next: 3, tag: blockOf(2).subarray(-TAG_BYTES) }
    expect(await stranger.append()).toMatchObject({ reason: 'moved' })
    await expect.poll(async () => (await Client.log(url, cut)).kept['next']).toBe(2)
    const continuing = await Client.log(url, cut)
    expect(await continuing.read()).toEqual(BLOCKS.slice(0, 2))
    continuing.end = { next: 2, tag: blockOf(1).subarray(-TAG_BYTES) }
    expect(await continuing.append()).toMatchObject({ type: 'stored', next: 3 })
  })
})
