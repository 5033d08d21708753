import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { createLog } from '../../../src/node/leveldb/recover.ts'
import { LevelStore, logKey } from '../../../src/node/leveldb/store.ts'
import { claimLevelLog, openLevelLog } from '../../../src/node/leveldb/txn-log.ts'
import { FolderStore } from '../../../src/node/stores/folder-store.ts'
import { encodeConfig } from '../../../src/zab/membership.ts'
import { run, txnLogContract } from '../../conformance/txn-log.contract.ts'

const identity = { ensemble: '0123456789abcdef0123456789abcdef' as EnsembleId, replica: 7 as ReplicaId }
const STRICT = { relaxed: false, committed: 0 as Zxid }
const top = mkdtempSync(join(tmpdir(), 'tabkeeper-level-'))
const stores: LevelStore[] = []
let count = 0
const directory = () => join(top, String(++count))
const newIdentity = () => ({ ...identity, entries: [] })

afterAll(async () => {
  await Promise.all(stores.map((store) => store.close()))
  rmSync(top, { recursive: true, force: true })
})

/** Opens the log in another process. Returns its incarnation there, or the error code. */
function openElsewhere(at: string): string {
  const program = `
    import { openLevelLog } from './src/node/leveldb/txn-log.ts'
    const refuse = () => { throw new Error('it is founded already') }
    const result = await openLevelLog(${JSON.stringify(at)}, { newIdentity: refuse }).then(
      async ({ log, recovered }) => { await log.close(); return recovered.incarnation },
      (error) => error.code ?? error.message,
    )
    console.log(result)`
  const args = ['--input-type=module', '--eval', program]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  if (status !== 0) throw new Error(stderr)
  return stdout.trim()
}

async function store(): Promise<LevelStore> {
  const opened = await LevelStore.open(directory())
  stores.push(opened)
  await createLog(opened, identity, [])
  return opened
}

txnLogContract('LevelDB', async () => {
  const opened = await store()
  return { open: () => claimLevelLog(opened) }
})

it("the directory of a signaling server is refused, and stays that server's", async () => {
  const at = directory()
  const memory = await FolderStore.open(at)
  await memory.swap({ key: 'founded/a topic', expected: null, value: '{}' })
  await memory.close()
  await expect(openLevelLog(at, { newIdentity })).rejects.toMatchObject({
    code: 'StorageFailed',
    message: expect.stringContaining('choose an empty directory'),
  })
  const again = await FolderStore.open(at)
  expect(await again.get('founded/a topic')).toHaveLength(2)
  await again.close()
})

it('a log keeps its entries and its identity after closing, and is created only once', async () => {
  const at = directory()
  const first = await openLevelLog(at, { newIdentity: () => ({ ...identity, entries: run(1, 1, 2) }) })
  await first.log.write([{ kind: 'append', entries: run(1, 3, 3) }], STRICT)
  await first.log.close()
  const { log, recovered } = await openLevelLog(at, { newIdentity: () => expect.unreachable() })
  expect(recovered).toMatchObject({ ...identity, entries: run(1, 1, 3) })
  expect(recovered.incarnation).toBeGreaterThan(first.recovered.incarnation)
  expect((await log.usage()).bytes).toBeGreaterThan(0)
  await log.close()
})

it('a log has one owner among all processes', async () => {
  const at = directory()
  const { log, recovered } = await openLevelLog(at, { newIdentity })
  await expect(openLevelLog(at, { newIdentity })).rejects.toMatchObject({ code: 'StorageFailed' })
  expect(openElsewhere(at)).toBe('StorageFailed')
  await log.write([{ kind: 'append', entries: run(1, 1, 1) }], STRICT)
  await log.close()
  expect(Number(openElsewhere(at))).toBeGreaterThan(recovered.incarnation)
})

it('a log with a gap or a damaged record is refused', async () => {
  const opened = await store()
  const { log } = await claimLevelLog(opened)
  for (const [from, to] of [
    [1, 2],
    [3, 4],
    [5, 6],
  ] as const) {
    await log.write([{ kind: 'append', entries: run(1, from, to) }], STRICT)
  }
  const key = logKey(makeZxid(1, 3))
  const bytes = (await opened.db.get(key)) as Uint8Array
  await opened.db.put(key, bytes.with(bytes.length - 1, 0))
  await expect(claimLevelLog(opened)).rejects.toThrow(/garbled/)
  await opened.db.del(key)
  await expect(claimLevelLog(opened)).rejects.toThrow(/hole/)
  await opened.db.put(key, bytes)
  expect((await claimLevelLog(opened)).recovered.entries).toEqual(run(1, 1, 6))
})

it('an incomplete snapshot is deleted', async () => {
  const opened = await store()
  await opened.db.put('snapshot/00000000000005/00000000000001/00000000000000', new Uint8Array(5))
  const { recovered } = await claimLevelLog(opened)
  expect(recovered.snapshot).toEqual([])
  expect(await opened.db.keys({ gte: 'snapshot/', lt: 'snapshot/~' }).all()).toEqual([])
})

it('a log of a later format is left unchanged, with its incarnation', async () => {
  const at = directory()
  const { log } = await openLevelLog(at, { newIdentity })
  const config = encodeConfig({ ensemble: identity.ensemble, voters: [identity.replica], oldVoters: null, format: 99 })
  await log.write([{ kind: 'append', entries: [{ zxid: makeZxid(1, 1), kind: 'config', bytes: config }] }], STRICT)
  await log.write([{ kind: 'append', entries: run(1, 2, 2) }], STRICT)
  await log.close()
  /** All records. `change` is applied to each byte of the last one first. */
  const content = async (change: (byte: number) => number = (byte) => byte) => {
    const opened = await LevelStore.open(at)
    const last = logKey(makeZxid(1, 2))
    await opened.db.put(last, Uint8Array.from((await opened.db.get(last)) ?? [], change))
    const all = await opened.db.iterator().all()
    await opened.close()
    return all.map(([key, value]) => [key, [...value]])
  }
  // In the second round the last record cannot be read, as a record of the later format may look to
  // this build.
  for (const change of [undefined, (byte: number) => byte ^ 1]) {
    const before = await content(change)
    await expect(openLevelLog(at, { newIdentity })).rejects.toMatchObject({ code: 'UpdateNeeded' })
    expect(await content()).toEqual(before)
  }
})

it('a log frees the disk space of the entries that a snapshot has replaced', async () => {
  const { log } = await openLevelLog(directory(), { newIdentity })
  const value = () => crypto.getRandomValues(new Uint8Array(60_000))
  for (let n = 1; n <= 500; n++) {
    const entry = { zxid: makeZxid(1, n), kind: 'txn' as const, bytes: value() }
    await log.write([{ kind: 'append', entries: [entry] }], { relaxed: true, committed: entry.zxid })
  }
  const before = (await log.usage()).bytes ?? 0
  expect(before).toBeGreaterThan(25_000_000)
  const chunks = Array.from({ length: 50 }, value)
  expect(await log.saveSnapshot(makeZxid(1, 500), null, chunks, makeZxid(1, 500))).toBe(50)
  await expect.poll(async () => (await log.usage()).bytes).toBeLessThan(10_000_000)
  await log.close()
})
