import { once } from 'node:events'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { concat, utf8 } from '../../../src/base/bytes.ts'
import { SealedLog, type SnapshotMark } from '../../../src/member/server-log/sealed-log.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { deriveSecretKeys, type SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { asPreviousRelease } from './fake-replica.ts'

const ensemble = 'e'.repeat(32)
let folder: string
let server: SignalServer
let keys: SecretKeys
const logs: SealedLog[] = []
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'sealed-log-'))
  server = await start(true)
  keys = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
})
afterEach(async () => {
  for (const log of logs.splice(0)) log.close()
  await server.close()
  await rm(folder, { recursive: true, force: true })
})

const start = (firstStart = false, options = {}): Promise<SignalServer> =>
  SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart, ...options })

async function open(of: string | null = ensemble, key = keys.log, browser?: Uint8Array): Promise<SealedLog> {
  const socket = new WebSocket(`ws://127.0.0.1:${server.address.port}`)
  const { signal: over } = new AbortController()
  const log = await SealedLog.open({ socket, key, topic: keys.topic, ensemble: of, browser, over })
  logs.push(log)
  return log
}

/** Opens the log, and also returns its socket. */
async function connect(): Promise<{ readonly socket: WebSocket; readonly log: SealedLog }> {
  const socket = new WebSocket(`ws://127.0.0.1:${server.address.port}`)
  const { signal: over } = new AbortController()
  const log = await SealedLog.open({ socket, key: keys.log, topic: keys.topic, ensemble, over })
  logs.push(log)
  return { socket, log }
}

const record = (text: string, snapshot = false): ServerLogRecord => ({
  snapshot,
  end: `end of ${text.slice(0, 10)}`,
  content: [utf8(text)],
})
const texts = async (log: SealedLog): Promise<string[]> =>
  (await log.read()).map(({ content }) => Buffer.from(concat(content)).toString())

describe('an encrypted log at a signaling server', () => {
  test('is refused if the server speaks the first version of the protocol', async () => {
    const old = new WebSocketServer({ host: '127.0.0.1', port: 0 })
    onTestFinished(() => old.close())
    const summary = JSON.stringify({ type: 'kept', ensemble, first: 0, next: 0, snapshot: 0, bytes: 0 })
    old.on('connection', (page) => page.once('message', () => page.send(summary)))
    await once(old, 'listening')
    const socket = new WebSocket(`ws://127.0.0.1:${(old.address() as AddressInfo).port}`)
    const { signal: over } = new AbortController()
    const opening = SealedLog.open({ socket, key: keys.log, topic: keys.topic, ensemble, over })
    await expect(opening).rejects.toMatchObject({ reason: 'outdated' })
  })

  test('is read back intact, also after a server restart, and without the name of the ensemble', async () => {
    const log = await open()
    expect([log.summary.next === 0, await log.wholeEnd()]).toEqual([true, null])
    const large = 'large '.repeat(10_000)
    await log.append(record('the tree', true))
    await log.append(record(large))
    await log.append(record('more'))
    await server.close()
    server = await start()
    for (const of of [ensemble, null]) {
      const again = await open(of)
      expect([again.summary.next === 0, await again.wholeEnd()]).toEqual([false, 'end of more'])
      expect(await texts(again)).toEqual(['the tree', large, 'more'])
    }
    await (await open(null)).append(record('last'))
    expect(await texts(await open())).toEqual(['the tree', large, 'more', 'last'])
  })

  test('starts with the newest complete snapshot', async () => {
    const log = await open()
    for (const one of [record('old', true), record('1'), record('new '.repeat(10_000), true), record('2')])
      await log.append(one)
    expect(await texts(await open())).toEqual(['new '.repeat(10_000), '2'])
    expect(server.health.kept).toMatchObject({ ensembles: 1 })
    expect(server.health.kept.bytes).toBeLessThan(41_000)
  })

  test('accepts an uploaded snapshot only in place of the records before its mark', async () => {
    for (const isMoved of [false, true]) {
      const log = await open()
      for (const one of [record('old', true), record('1'), record('2')]) await log.append(one)
      const mark = (await log.markSnapshot(record('follower'))) as SnapshotMark
      await log.append(record('meanwhile'))
      const snapshot = record('new '.repeat(10_000), true)
      // This looks to a reader as if the server had kept the snapshot of another place.
      expect(await log.upload(isMoved ? { ...mark, after: new Uint8Array(16) } : mark, snapshot)).toBe(true)
      await log.append(record('after'))
      const read = texts(await open())
      if (isMoved) await expect(read).rejects.toThrow('a block that does not follow')
      else expect(await read).toEqual(['new '.repeat(10_000), 'follower', 'meanwhile', 'after'])
    }
  })

  test('refuses writes from a page that has not seen what another page has written', async () => {
    const [one, other] = [await open(), await open()]
    await one.append(record('first', true))
    await expect(other.append(record('second', true))).rejects.toMatchObject({ reason: 'moved' })
    expect(await texts(await open())).toEqual(['first'])
  })

  test('accepts pipelined records, and refuses all that follow a refused one', async () => {
    const log = await open()
    await log.append(record('tree', true))
    const large = '2'.repeat(100_000)
    await Promise.all([...[record('1'), record(large), record('3')].map((one) => log.append(one)), log.hold()])
    const other = await open()
    expect(await texts(other)).toEqual(['tree', '1', large, '3'])
    log.close()
    await expect.poll(() => server.health.connections).toBe(1)
    const late = await open()
    await other.append(record('4'))
    const refused = await Promise.allSettled([late.append(record('5')), late.append(record('6')), late.hold()])
    const [first, ...rest] = refused.map((one) => one.status === 'rejected' && one.reason.reason)
    expect(first).toBe('moved')
    // The log closes then, perhaps before the other answers are here.
    for (const reason of rest) expect(reason).toMatch(/^(moved|closed)$/)
    expect(await texts(await open())).toEqual(['tree', '1', large, '3', '4'])
  })

  test('is held by one page, which learns when another one has written', async () => {
    const [ann, bob] = [await open(), await open()]
    await ann.append(record('first', true))
    await ann.hold()
    await ann.hold()
    await expect(bob.hold()).rejects.toMatchObject({ reason: 'held' })
    await expect(bob.life.within(new Promise(() => undefined))).rejects.toMatchObject({ reason: 'held' })
    const [late, next] = [await open(), await open()]
    await ann.append(record('second'))
    ann.close()
    await expect.poll(() => server.health.connections).toBe(2)
    await expect(late.hold()).rejects.toMatchObject({ reason: 'moved' })
    await expect(next.hold()).rejects.toMatchObject({ reason: 'moved' })
    await (await open()).hold()
  })

  test('reports that another browser has used it', async () => {
    const [ann, bob] = [new Uint8Array(8).fill(1), new Uint8Array(8).fill(2)]
    const log = await open(ensemble, keys.log, ann)
    await log.append(record('tree', true))
    expect([
      log.status.others,
      (await open(ensemble, keys.log, ann)).status.others,
      (await open()).status.others,
    ]).toEqual([undefined, undefined, undefined])
    expect((await open(ensemble, keys.log, bob)).status.others).toBe(true)
    await log.append(record('more'))
    expect(log.status.others).toBe(true)
  })

  test('skips an incomplete record, and finds the preceding end without reading the whole log', async () => {
    const log = await open()
    const tree = 'tree'.repeat(1_000_000)
    await log.append(record(tree, true))
    await log.append(record('whole'))
    const dying = await connect()
    // The page dies after 70 blocks of this.
    const send = dying.socket.send.bind(dying.socket)
    let left = 70
    dying.socket.send = ((data: Uint8Array) =>
      left-- > 0 ? send(asPreviousRelease(data)) : dying.socket.close()) as typeof send
    await expect(dying.log.append(record('x'.repeat(2_000_000)))).rejects.toMatchObject({ reason: 'closed' })
    await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(tree.length + 70 * 16 * 1024)
    const next = await connect()
    let downloaded = 0
    next.socket.on('message', (data: ArrayBuffer) => {
      downloaded += data.byteLength
    })
    expect(await next.log.wholeEnd()).toBe('end of whole')
    expect(downloaded).toBeLessThan(tree.length)
    await next.log.append(record('more'))
    expect((await (await open()).read()).map(({ end }) => end)).toEqual([
      'end of treetreetr',
      'end of whole',
      'end of more',
    ])
  })

  test('closes a connection that asks for blocks and does not read them', async () => {
    await (await open()).append(record('x'.repeat(1_000_000), true))
    const { socket } = await connect()
    socket.pause()
    for (let request = 0; request < 50; request++) socket.send(new Uint8Array(9))
    await expect.poll(() => server.health.cut).toBe(1)
    socket.terminate()
  })

  test('reports why the server refuses further writes', async () => {
    await server.close()
    server = await start(false, { keepBytesPerEnsemble: 50_000 })
    const log = await open()
    await log.append(record('tree', true))
    await expect(log.append(record('x'.repeat(60_000)))).rejects.toMatchObject({ reason: 'full' })
  })

  test('cannot be opened, changed or read by others', async () => {
    await (await open()).append(record('the secret text', true))
    const other = await deriveSecretKeys(new Uint8Array(32).fill(1), 'notes', crypto.subtle)
    await expect(open(ensemble, other.log)).rejects.toMatchObject({ reason: 'damaged' })
    await server.close()
    const paths = await readdir(folder, { recursive: true, withFileTypes: true })
    const files = paths.filter((one) => one.isFile()).map((one) => readFile(join(one.parentPath, one.name)))
    const all = Buffer.concat(await Promise.all(files))
    expect(all.length).toBeGreaterThan(100)
    for (const text of ['the secret text', 'notes', 'end of']) expect(all.includes(text)).toBe(false)
    server = await start()
  })
})
