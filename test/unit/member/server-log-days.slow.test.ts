// Ordinary days of a server log, with real replicas, the real server and its LevelDB folder.
// @module-tag full
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { UPLOAD_BLOCK } from '../../../src/base/server-log-protocol.ts'
import { isWitness } from '../../../src/base/witness-id.ts'
import { LevelStore } from '../../../src/node/leveldb/store.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { deriveSecretKeys, type SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { ENSEMBLE } from '../replica/tabs.ts'
import { KeptDevice, RealTime } from './server-log-devices.ts'

const SOON = { timeout: 40_000, interval: 20 }
const TEST = { timeout: 120_000 }

let folder: string
let server: SignalServer
let key: SecretKeys
let time: RealTime
const devices: KeptDevice[] = []
const notices: string[] = []

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'server-log-days-'))
  key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  time = new RealTime()
  notices.length = 0
})
afterEach(async () => {
  for (const device of devices.splice(0)) await device.off()
  time.stop()
  await server.close()
  await rm(folder, { recursive: true, force: true })
})

async function serve(options: { readonly keepBytesPerEnsemble?: number } = {}): Promise<void> {
  const notice = (message: string): void => void notices.push(message)
  const listen = { host: '127.0.0.1', port: 0 }
  server = await SignalServer.start({ listen, keep: folder, firstStart: true, notice, ...options })
}

function device(): KeptDevice {
  const one = new KeptDevice(time, devices.length + 1, key, () => `ws://127.0.0.1:${server.address.port}`)
  devices.push(one)
  return one
}

const votesAtServer = ({ voters }: KeptDevice): boolean =>
  voters.length > 0 && voters.every((id) => isWitness(ENSEMBLE, id))

/** Opens the first device, and waits until the server has the vote. */
async function founder(): Promise<KeptDevice> {
  const ann = device()
  await ann.client.create('/note')
  ann.moves = true
  await expect.poll(() => votesAtServer(ann), SOON).toBe(true)
  return ann
}

/** Waits until this device leads, and returns a new client of it. */
async function leading(one: KeptDevice): Promise<KeptDevice['client']> {
  await expect.poll(() => one.role, SOON).toBe('leading')
  return one.tab.client()
}

const bytes = (length: number, fill = 1): Uint8Array => new Uint8Array(length).fill(fill)

/** Creates 2 MB of data. */
async function fill({ client }: KeptDevice): Promise<void> {
  for (let n = 0; n < 10; n++) await client.create(`/n${n}`, bytes(200_000))
}

/** Overwrites one node until the condition holds. */
async function churn({ client }: KeptDevice, until: () => boolean): Promise<void> {
  for (let n = 0; !until(); n++) {
    expect(n).toBeLessThan(100)
    await client.setData('/n0', bytes(200_000, n))
  }
}

test('writes continue while a snapshot is uploaded, and the upload resumes on a new connection', TEST, async () => {
  await serve()
  const ann = await founder()
  await fill(ann)
  // The 60th block of the snapshot and all after it are lost, so the upload stalls there.
  const uploaded: number[] = []
  const numberOf = (request: Uint8Array): number => Number(Buffer.from(request).readBigUInt64BE(1))
  ann.passes = (request) => request[0] !== UPLOAD_BLOCK || uploaded.push(numberOf(request)) < 60
  await churn(ann, () => uploaded.length >= 60)
  const before = server.health.kept.bytes
  for (let n = 0; n < 5; n++) await ann.client.setData('/note', `${n}`)
  expect(server.health.kept.bytes).toBeGreaterThan(before)

  const resumed: number[] = []
  ann.passes = (request) => request[0] !== UPLOAD_BLOCK || resumed.push(numberOf(request)) > 0
  ann.socket?.terminate()
  await expect.poll(() => server.health.kept.bytes, SOON).toBeLessThan(before / 2)
  expect(resumed[0]).toBe(uploaded[59])
  await ann.off()
  const client = await leading(device())
  expect((await client.getChildren('/')).children).toEqual(expect.arrayContaining(['n0', 'n9']))
  expect((await client.getData('/note')).data).toEqual(new TextEncoder().encode('4'))
})

test('a device downloads the entries that it lacks, even if a snapshot has replaced them', TEST, async () => {
  await serve()
  const ann = await founder()
  await fill(ann)
  // The next large write will make the log long.
  await churn(ann, () => server.health.kept.bytes > 5_850_000)
  await ann.off()
  const bob = device()
  await leading(bob)
  expect(bob.bytes.down).toBeLessThan(1.05 * server.health.kept.bytes)
  await bob.off()
  ann.on()
  const client = await leading(ann)
  expect(ann.bytes.down).toBeLessThan(200_000)
  const size = server.health.kept.bytes
  let written = 0
  while (server.health.kept.bytes >= size) {
    await client.setData('/note', bytes(20_000, ++written))
    if (ann.uploadedBlocks > 0) await expect.poll(() => server.health.kept.bytes, SOON).toBeLessThan(size)
    else await new Promise((resolve) => setTimeout(resolve, 300))
  }
  await ann.off()
  bob.bytes.down = 0
  bob.on()
  expect((await (await leading(bob)).getData('/note')).data).toEqual(bytes(20_000, written))
  expect(bob.bytes.down).toBeLessThan(written * 20_000 + 300_000)
})

test('an import beyond the quota continues without the server, whose vote returns after a deletion', TEST, async () => {
  await serve({ keepBytesPerEnsemble: 2_000_000 })
  const ann = await founder()
  const paths = Array.from({ length: 40 }, (_, n) => `/n${n}`)
  await Promise.all(paths.map((path) => ann.client.create(path, bytes(500_000))))
  await expect.poll(() => ann.tab.notices, SOON).toContain('refused: full')
  expect(votesAtServer(ann)).toBe(false)
  expect(server.health.kept.bytes).toBeLessThan(2_000_000 + 8 * 1024 * 1024)
  await ann.off()
  ann.bytes.up = 0
  ann.on()
  const client = await leading(ann)
  for (const path of paths.slice(1)) await client.delete(path)
  await expect.poll(() => votesAtServer(ann), SOON).toBe(true)
  expect(server.health.kept.bytes).toBeLessThan(1_000_000)
  // No snapshot was sent that could not fit.
  expect(ann.bytes.up).toBeLessThan(3_000_000)
})

const DAMAGE: Readonly<Record<string, (logs: string) => Promise<void>>> = {
  'the write-ahead log': async (logs) => {
    const file = join(logs, (await readdir(logs)).find((name) => name.endsWith('.log')) as string)
    const log = await readFile(file)
    const at = log.length >> 1
    await writeFile(file, log.fill((log[at] as number) ^ 1, at, at + 1))
  },
  'a block': async (logs) => {
    const store = await LevelStore.open(logs)
    const blocks = await store.db.iterator({ gte: 'block/', lt: 'block/~' }).all()
    const [name, block] = blocks[blocks.length >> 1] as [string, Uint8Array]
    await store.db.put(name, block.with(50, (block[50] as number) ^ 1))
    await store.close()
  },
}

for (const [where, damage] of Object.entries(DAMAGE))
  test(`a flipped bit in ${where} is reported, and a page that has the data repairs the log`, TEST, async () => {
    await serve()
    const ann = await founder()
    await fill(ann)
    await ann.client.setData('/note', 'last')
    await ann.off()
    await server.close()
    await damage(join(folder, 'logs'))
    await serve()
    const bob = device()
    await expect.poll(() => bob.step, SOON).toEqual({ name: 'damaged' })
    await expect
      .poll(() => notices, SOON)
      .toContainEqual(expect.stringMatching(/^StorageFailed: block \d+ .* is damaged/))
    await bob.off()
    ann.bytes.up = 0
    ann.on()
    await expect.poll(() => ann.bytes.up, SOON).toBeGreaterThan(2_000_000)
    await (await leading(ann)).setData('/note', 'repaired')
    await expect.poll(() => server.health.kept.bytes, SOON).toBeLessThan(2_200_000)
    await ann.off()
    bob.on()
    expect((await (await leading(bob)).getChildren('/')).children).toEqual(expect.arrayContaining(['n0', 'n5', 'n9']))
  })
