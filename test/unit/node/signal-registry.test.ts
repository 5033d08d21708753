import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { openLevelLog } from '../../../src/node/leveldb/txn-log.ts'
import { Bootstrap } from '../../../src/node/signal/bootstrap.ts'
import { EnsembleRegistry } from '../../../src/node/signal/registry.ts'

const DAY = 24 * 3_600_000
const [one, two] = ['a'.repeat(32), 'b'.repeat(32)]
const ensemble = 'e'.repeat(32)
let data: string
beforeEach(async () => {
  data = await mkdtemp(join(tmpdir(), 'signal-memory-'))
})
afterEach(() => rm(data, { recursive: true, force: true }))

/** Runs a server with the stored memory until `act` has finished. */
async function whileRunning<T>(
  options: { firstStart?: boolean; youth?: number },
  act: (by: Bootstrap) => Promise<T>,
): Promise<T> {
  const { youth = 60_000, ...rest } = options
  const founding = new Bootstrap({ data, founding: { youth }, ...rest })
  await founding.ready
  try {
    return await act(founding)
  } finally {
    founding.close()
    await founding.closed
  }
}

describe('a signaling server that stores its memory', () => {
  it('knows existing ensembles after a restart, and grants others at once', async () => {
    await whileRunning({ firstStart: true }, async (by) => {
      expect(await by.found('t', one)).toMatchObject({ type: 'grant' })
      expect(await by.founded('t', ensemble, one)).toEqual({ type: 'confirmed' })
    })
    await whileRunning({}, async (by) => {
      expect(by.pause).toBe(0)
      expect(await by.found('t', two)).toMatchObject({ type: 'deny', reason: 'founded', ensemble })
      expect(await by.found('u', two)).toMatchObject({ type: 'grant' })
    })
  })

  it('confirms a grant that it gave before a restart', async () => {
    await whileRunning({ firstStart: true }, (by) => by.found('t', one))
    expect(await whileRunning({}, (by) => by.founded('t', ensemble, one))).toEqual({ type: 'confirmed' })
  })

  it('grants nothing for a while when it is new, and again if it ended before that time was over', async () => {
    await whileRunning({}, async (by) =>
      expect(await by.found('t', one)).toMatchObject({ type: 'deny', reason: 'young' }),
    )
    await whileRunning({ youth: 2000 }, async (by) => {
      expect(await by.found('t', one)).toMatchObject({ type: 'deny', reason: 'young' })
      await expect.poll(() => by.found('t', one), { timeout: 10_000 }).toMatchObject({ type: 'grant' })
    })
    await whileRunning({}, async (by) => expect(await by.found('t', one)).toMatchObject({ type: 'grant' }))
  })

  it('confirms nothing and grants nothing when it cannot write', async () => {
    const notices: string[] = []
    const by = new Bootstrap({ data, firstStart: true, notice: (message) => notices.push(message) })
    await by.found('t', one)
    // Closes the store, as if the disk had failed.
    by.close()
    await by.closed
    expect(await by.founded('t', ensemble, one)).toEqual({ type: 'refused', ensemble: null })
    expect(await by.found('u', two)).toMatchObject({ type: 'deny', reason: 'full' })
    expect(notices).toEqual([expect.stringContaining('no page may found')])
  })

  it('refuses a directory with other content, and one that another server uses', async () => {
    const { log } = await openLevelLog(data, {
      newIdentity: () => ({ ensemble: ensemble as never, replica: 1 as never, entries: [] }),
    })
    await log.close()
    await expect(new Bootstrap({ data }).ready).rejects.toMatchObject({ code: 'StorageFailed' })
    await writeFile(join(data, 'file'), '')
    await expect(new Bootstrap({ data: join(data, 'file') }).ready).rejects.toMatchObject({ code: 'StorageFailed' })
    const own = await EnsembleRegistry.open(join(data, 'own'))
    await expect(new Bootstrap({ data: join(data, 'own') }).ready).rejects.toMatchObject({ code: 'StorageFailed' })
    await own.close()
  })

  it('forgets ensembles that were silent for long while a server ran, also on disk', async () => {
    let now = Date.now() - 30 * DAY
    const memory = await EnsembleRegistry.open(data, () => now)
    await memory.complete()
    await memory.remember('old', ensemble)
    now += 8 * DAY
    await memory.remember('new', ensemble)
    await memory.close()
    await whileRunning({}, async (by) => {
      expect(await by.found('new', one)).toMatchObject({ reason: 'founded' })
      expect(await by.found('old', one)).toMatchObject({ type: 'grant' })
    })
    const after = await EnsembleRegistry.open(data)
    expect([...after.known.keys()]).toEqual(['new'])
    await after.close()
  })
})
