import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { isWitness } from '../../../src/base/witness-id.ts'
import { LevelStore } from '../../../src/node/leveldb/store.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { KeptDevice, RealTime } from '../member/server-log-devices.ts'
import { ENSEMBLE } from '../replica/tabs.ts'

afterEach(() => vi.restoreAllMocks())

test('a page is notified when the disk of a voting server is full, and writes resume once it has space', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'full-disk-'))
  const opened = vi.spyOn(LevelStore, 'open')
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart: true })
  const stores = await Promise.all(opened.mock.results.map(({ value }) => value as Promise<LevelStore>))
  const logs = stores.find(({ directory }) => directory.endsWith('logs')) as LevelStore
  const time = new RealTime()
  const key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  const ann = new KeptDevice(time, 1, key, () => `ws://127.0.0.1:${server.address.port}`)
  try {
    await ann.client.create('/before')
    ann.moves = true
    await expect.poll(() => ann.voters.map((id) => isWitness(ENSEMBLE, id)), { interval: 20 }).toEqual([true])
    vi.spyOn(logs.db, 'batch').mockImplementation((() => ({
      put: () => undefined,
      del: () => undefined,
      write: () => Promise.reject(new Error('No space left on device')),
    })) as never)
    const written = ann.client.create('/while-it-was-full').then(
      () => true,
      () => false,
    )
    await expect.poll(() => ann.tab.notices).toContain('refused: failed')
    // The server has opened its folder again by then: see FolderStore.
    await expect.poll(() => ann.tab.notices).toContain('refused: null')
    await written
    const client = ann.tab.client()
    await client.create('/after')
    expect((await client.getChildren('/')).children).toEqual(expect.arrayContaining(['before', 'after']))
  } finally {
    await ann.off()
    time.stop()
    await server.close()
    await rm(folder, { recursive: true, force: true })
  }
})
