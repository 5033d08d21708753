import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { concat } from '../../../src/base/bytes.ts'
import { LevelStore } from '../../../src/node/leveldb/store.ts'
import { FolderStore } from '../../../src/node/stores/folder-store.ts'
import { LogStore } from '../../../src/server/log/log-store.ts'
import type { LogUser } from '../../../src/server/log/open-log.ts'
import type { StoredBlock } from '../../../src/server/log/stored-log.ts'

const [topic, ensemble] = ['a'.repeat(32), 'b'.repeat(32)]
const id = `${topic}/${ensemble}`
const ann: LogUser = { browser: null }

let folder: string
const open: FolderStore[] = []
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'kept-logs-'))
})
afterEach(async () => {
  for (const logs of open.splice(0)) await logs.close()
  await rm(folder, { recursive: true, force: true })
})

async function start(limits: { perEnsemble?: number; inAll?: number; reserve?: number } = {}): Promise<LogStore> {
  const { perEnsemble = 10_000, inAll = 100_000, reserve = 0 } = limits
  const store = await FolderStore.open(folder)
  open.push(store)
  const logs = await LogStore.over(store, { perEnsemble, inAll, reserve }, { notice: () => undefined })
  await logs.use(id, ann)
  return logs
}

async function restart(limits?: Parameters<typeof start>[0]): Promise<LogStore> {
  await open.pop()?.close()
  return start(limits)
}

const tag = (n: number): Uint8Array => new Uint8Array(16).fill(n)
const WHOLE = { begins: true, ends: true }
const BEGINS = { begins: true, ends: false }
const ENDS = { begins: false, ends: true }
/** A block whose end is the tag of its number plus one; it follows that of `after`. */
const block = (number: number, snapshot: StoredBlock['snapshot'] = null, size = 0, after = number): StoredBlock => ({
  number,
  snapshot,
  bytes: concat([tag(after), new Uint8Array(size), tag(number + 1)]),
})
/** As a connection does it that uses the log first. */
const append = async (logs: LogStore, one: StoredBlock, by = ann, to = id) => {
  await logs.use(to, by)
  return logs.append(to, one, by)
}
/** Returns the numbers of the blocks in one answer, or the refusal. */
async function numbers(logs: LogStore, number = 0, backward = false) {
  const blocks = await logs.read(id, { number, bytes: 1e9, backward }, { browser: null })
  return typeof blocks === 'string' ? blocks : blocks.map((one) => one.number)
}

describe('the log store of a signaling server', () => {
  it('retains acknowledged writes across a restart', async () => {
    const logs = await start()
    expect(await append(logs, block(0, WHOLE))).toBeNull()
    expect(await Promise.all([1, 2, 3].map((n) => append(logs, block(n))))).toEqual([null, null, null])
    const again = await restart()
    expect(await numbers(again)).toEqual([0, 1, 2, 3])
    expect(again.get(id)).toMatchObject({ first: 0, next: 4, bytes: 4 * 32, snapshot: 32 })
    expect(again).toMatchObject({ bytes: 4 * 32, size: 1 })
    expect(await append(again, block(4))).toBeNull()
  })

  it('accepts only one of two blocks with the same number, and no block with the wrong predecessor', async () => {
    const logs = await start()
    await append(logs, block(0, WHOLE))
    expect(await Promise.all([append(logs, block(1)), append(logs, block(1))])).toEqual([null, 'moved'])
    expect(await append(logs, block(3))).toBe('moved')
    expect(await append(logs, block(2, null, 0, 9))).toBe('moved')
    expect(await numbers(logs)).toEqual([0, 1])
  })

  it('must start with a snapshot, and accepts further blocks once that is complete', async () => {
    const logs = await start()
    expect(await append(logs, block(0))).toBe('moved')
    expect(await append(logs, block(0, ENDS))).toBe('moved')
    expect(await append(logs, block(0, BEGINS))).toBeNull()
    expect(await append(logs, block(1))).toBe('moved')
    expect(await append(logs, block(0, BEGINS))).toBeNull()
    expect(await append(logs, block(1, ENDS))).toBeNull()
    expect(await append(logs, block(2))).toBeNull()
  })

  it('drops the blocks before a new snapshot only once that snapshot is complete', async () => {
    const logs = await start()
    await append(logs, block(0, WHOLE))
    await append(logs, block(1))
    await append(logs, block(2, BEGINS))
    expect(await numbers(logs)).toEqual([0, 1, 2])
    await append(logs, block(3, ENDS))
    expect(await numbers(logs)).toEqual([2, 3])
    const again = await restart()
    expect([await numbers(again), again.bytes]).toEqual([[2, 3], 64])
  })

  it('refuses a write that exceeds a limit, and accepts a smaller snapshot instead', async () => {
    const logs = await start({ perEnsemble: 200, inAll: 500 })
    await append(logs, block(0, WHOLE))
    expect(await append(logs, block(1, null, 100))).toBeNull()
    expect(await append(logs, block(2, null, 100))).toBe('full')
    expect(await append(logs, block(2, WHOLE, 200))).toBe('full')
    expect(await append(logs, block(2, WHOLE))).toBeNull()
    expect(await append(logs, block(3))).toBeNull()
    const others: (string | null)[] = []
    for (const one of ['c', 'd', 'e'])
      others.push(await append(logs, block(0, WHOLE, 150), ann, `${topic}/${one.repeat(32)}`))
    expect(others).toEqual([null, null, 'full'])
  })

  it('finds the most recently written ensemble of a topic', async () => {
    const logs = await start()
    expect(await logs.newest(topic)).toBeNull()
    await append(logs, block(0, WHOLE))
    await new Promise((resolve) => setTimeout(resolve, 5))
    await append(logs, block(0, WHOLE), ann, `${topic}/${'c'.repeat(32)}`)
    expect(await logs.newest(topic)).toBe(`${topic}/${'c'.repeat(32)}`)
    expect(await logs.newest(ensemble)).toBeNull()
  })

  it('can be read while its disk is full, and accepts blocks again once there is space', async () => {
    const opened = vi.spyOn(LevelStore, 'open')
    const logs = await start()
    const store = await opened.mock.results[0]?.value
    await append(logs, block(0, WHOLE))
    vi.spyOn(store.db, 'batch').mockImplementation(() => ({
      put: () => undefined,
      write: () => Promise.reject(new Error('No space left on device')),
    }))
    expect(await append(logs, block(1))).toBe('failed')
    expect(await append(logs, block(1))).toBe('failed')
    expect(await numbers(logs)).toEqual([0])
    // What the disk has not taken is forgotten.
    await expect.poll(() => append(logs, block(1)), { interval: 500 }).toBeNull()
    expect(await numbers(logs)).toEqual([0, 1])
    expect(logs.get(id)).toMatchObject({ next: 2, bytes: 64 })
    vi.restoreAllMocks()
  })

  it('is written only by the connection that votes with a log, until that is silent for two seconds', async () => {
    const logs = await start()
    const bob = { browser: null }
    expect(await logs.hold(id, 0, tag(0), ann)).toBe('moved')
    await append(logs, block(0, WHOLE), bob)
    expect(await logs.hold(id, 1, tag(9), ann)).toBe('moved')
    expect(await logs.hold(id, 1, tag(1), ann)).toBeNull()
    expect([await logs.hold(id, 1, tag(1), bob), await append(logs, block(1), bob)]).toEqual(['held', 'held'])
    vi.useFakeTimers({ toFake: ['performance'] })
    try {
      vi.advanceTimersByTime(1500)
      expect(await append(logs, block(1), ann)).toBeNull()
      vi.advanceTimersByTime(1500)
      expect(await logs.hold(id, 2, tag(2), bob)).toBe('held')
      vi.advanceTimersByTime(600)
      expect(await logs.hold(id, 2, tag(2), bob)).toBeNull()
      logs.release(id, ann)
      expect(await logs.hold(id, 2, tag(2), ann)).toBe('held')
      logs.release(id, bob)
      expect(await append(logs, block(2), ann)).toBeNull()
      // Bob's page knows only that the log ended before this block.
      expect(await logs.hold(id, 2, tag(2), bob)).toBe('moved')
    } finally {
      vi.useRealTimers()
    }
  })

  it('reserves some space for the voting connection', async () => {
    const logs = await start({ perEnsemble: 1000, inAll: 1000 })
    const bob = { browser: null }
    await append(logs, block(0, WHOLE), ann)
    expect(logs.shortage(id)).toBeNull()
    expect(await append(logs, block(1, null, 850), ann)).toBe('full')
    await logs.hold(id, 1, tag(1), ann)
    expect(await append(logs, block(1, null, 850), ann)).toBeNull()
    expect(logs.shortage(id)).toBe('all')
    expect(await append(logs, block(2), ann)).toBeNull()
    expect(await append(logs, block(0, WHOLE), bob, `${topic}/${'c'.repeat(32)}`)).toBe('full')
    expect(await append(logs, block(3, null, 50), ann)).toBe('full')
  })

  it('reports to a browser that another browser has used its log, also after a restart', async () => {
    const logs = await start()
    await append(logs, block(0, WHOLE), { browser: 'ann' })
    expect([logs.visited(id, 'ann'), logs.visited(id, null), logs.visited(id, 'bob')]).toEqual([false, false, true])
    const again = await restart()
    expect([again.visited(id, 'ann'), again.visited('another', 'ann')]).toEqual([true, false])
  })

  describe('discards an unfinished snapshot', () => {
    const bob: LogUser = { browser: null }
    const interruptions: Record<string, (logs: LogStore) => Promise<LogStore>> = {
      'when its connection closes': async (logs) => {
        logs.release(id, ann)
        await logs.use(id, bob)
        return logs
      },
      'when the server restarts': () => restart({ perEnsemble: 200 }),
      'when another connection appends to it': async (logs) => {
        expect(await append(logs, block(3), bob)).toBe('moved')
        return logs
      },
      'when another connection begins a snapshot after it': async (logs) => {
        expect(await append(logs, block(3, BEGINS), bob)).toBe('moved')
        return logs
      },
      'when another connection wants to vote': async (logs) => {
        await logs.use(id, bob)
        expect(await logs.hold(id, 3, tag(3), bob)).toBe('moved')
        return logs
      },
    }
    for (const [when, interrupt] of Object.entries(interruptions))
      it(`${when}, so that it does not count against the quota`, async () => {
        const before = await start({ perEnsemble: 200 })
        await append(before, block(0, WHOLE, 100))
        await append(before, block(1, BEGINS, 50))
        await append(before, block(2, { begins: false, ends: false }, 50))
        const logs = await interrupt(before)
        expect([logs.bytes, await numbers(logs)]).toEqual([132, [0]])
        expect(await append(logs, block(3, ENDS))).toBe('moved')
        expect(await append(logs, block(1), bob)).toBeNull()
        expect((await restart()).get(id)).toMatchObject({ next: 2, bytes: 164, begun: null })
      })

    it('only if the other connection knows its last block, so that a stale page cannot interrupt it', async () => {
      const logs = await start()
      await append(logs, block(0, WHOLE))
      await append(logs, block(1, BEGINS))
      expect([await append(logs, block(1), bob), await logs.hold(id, 1, tag(1), bob)]).toEqual(['moved', 'moved'])
      logs.release(id, bob)
      expect(await append(logs, block(2, ENDS))).toBeNull()
    })

    it('each time that a page with more data than the quota tries', async () => {
      const logs = await start({ perEnsemble: 200 })
      for (let load = 0; load < 3; load++) {
        expect(await append(logs, block(0, BEGINS, 150))).toBeNull()
        expect(await append(logs, block(1, ENDS, 150))).toBe('full')
        logs.release(id, ann)
        expect([logs.bytes, logs.size, await numbers(logs)]).toEqual([0, 0, []])
      }
    })
  })

  it('discards half a record whose connection closes', async () => {
    const logs = await start()
    await append(logs, block(0, WHOLE))
    await append(logs, { ...block(1), continues: true })
    await append(logs, block(2))
    await append(logs, { ...block(3), continues: true })
    logs.release(id, ann)
    expect([logs.bytes, await append(logs, block(3))]).toEqual([96, null])
  })

  it('lets only the voter exceed the quota by a reserve, also if the quota was lowered', async () => {
    const before = await start()
    await append(before, block(0, WHOLE, 968))
    const logs = await restart({ perEnsemble: 100, reserve: 100 })
    expect(await append(logs, block(1))).toBe('full')
    await logs.hold(id, 1, tag(1), ann)
    for (const n of [1, 2, 3]) expect(await append(logs, block(n))).toBeNull()
    expect(await append(logs, block(4))).toBe('full')
  })

  describe('with a snapshot that is uploaded beside the log', () => {
    const piece = (number: number, size = 1000): Uint8Array => block(number, null, size, number + 100).bytes
    /** The blocks of an upload follow each other, and not those of the log. */
    const upload = (logs: LogStore, number: number, size?: number) =>
      logs.uploadBlock(id, number, concat([piece(number, size).subarray(0, -16), tag(number + 101)]), ann)

    /** The log has the blocks 0 to 10, and an upload that replaces all but the last has begun. */
    async function marked(limits?: Parameters<typeof start>[0]): Promise<LogStore> {
      const logs = await start(limits)
      for (let n = 0; n < 10; n++) await append(logs, block(n, n === 0 ? WHOLE : null, 100))
      expect(await logs.upload(id, 10, tag(10), 'a', ann)).toEqual({})
      await append(logs, block(10))
      return logs
    }

    it('accepts writes meanwhile, resumes after a restart, and switches with the last block', async () => {
      const before = await marked()
      expect(await upload(before, 8)).toBeNull()
      expect(await append(before, block(11))).toBeNull()
      const logs = await restart()
      expect(await numbers(logs)).toHaveLength(12)
      expect(await logs.upload(id, 10, tag(0), 'another', ann)).toEqual({ refused: 'moved' })
      expect(await logs.upload(id, 10, tag(0), 'a', ann)).toMatchObject({ next: 9 })
      expect([await upload(logs, 8), await upload(logs, 9)]).toEqual(['moved', null])
      expect(await append(logs, block(12))).toBeNull()
      const again = await restart()
      // An answer never has blocks of both chains. The last replaced blocks can be read backwards.
      expect([await numbers(again, 8), await numbers(again, 10)]).toEqual([
        [8, 9],
        [10, 11, 12],
      ])
      expect(await numbers(again, 11, true)).toEqual([8, 9, 10])
      expect(again.summary(id)).toMatchObject({ first: 8, boundary: 10, oldest: 8, snapshot: 2064, bytes: 2064 + 96 })
      expect(again.bytes).toBe(2064 + 96 + 2 * 132)
    })

    it('does not count it against the quota, and discards it if it exceeds the quota by itself', async () => {
      const logs = await marked({ perEnsemble: 1500 })
      expect([await upload(logs, 7), await append(logs, block(11))]).toEqual([null, null])
      expect([await upload(logs, 8), logs.bytes]).toEqual(['full', 1320 + 64])
    })

    it('needs a complete record after it, in which pages find the tag to append to', async () => {
      const logs = await start()
      await append(logs, block(0, WHOLE))
      await logs.upload(id, 1, tag(1), 'a', ann)
      expect(await upload(logs, 0)).toBe('moved')
      await append(logs, { ...block(1), continues: true })
      expect(await upload(logs, 0)).toBe('moved')
      await append(logs, block(2))
      expect(await upload(logs, 0)).toBeNull()
    })

    it('refuses reads and ignores damage reports from a page that still refers to the old log', async () => {
      const logs = await marked()
      const bob: LogUser = { browser: null }
      await logs.use(id, bob)
      await upload(logs, 9)
      expect(await logs.read(id, { number: 0, bytes: 1e9, backward: false }, bob)).toBe('moved')
      logs.reportDamage(id, 10, bob)
      expect(logs.get(id)?.damaged).toBeUndefined()
    })

    it('deletes it on the next day if no page resumes it', async () => {
      vi.useFakeTimers({ toFake: ['Date'] })
      try {
        const logs = await marked()
        await upload(logs, 8)
        logs.release(id, ann)
        vi.setSystemTime(Date.now() + 86_400_000)
        await logs.deleteUnvisited(Infinity)
        expect([logs.size, logs.bytes]).toEqual([1, 1320 + 32])
      } finally {
        vi.useRealTimers()
      }
    })
  })

  it('keeps only the logs in memory that a connection uses', async () => {
    const logs = await start()
    const bob = { browser: null }
    await append(logs, block(0, WHOLE))
    await logs.use(id, bob)
    logs.release(id, ann)
    expect(logs.get(id)).toMatchObject({ next: 1 })
    const last = logs.append(id, block(1), bob)
    logs.release(id, bob)
    await expect.poll(() => logs.get(id)).toBeNull()
    expect(await logs.append(id, block(0, WHOLE), bob)).toBe('moved')
    await logs.use(id, ann)
    expect([await last, logs.get(id)?.next, logs.size, logs.bytes]).toEqual(['moved', 1, 1, 32])
  })

  it('deletes logs that no page has visited for some days, not counting server downtime', async () => {
    vi.useFakeTimers({ toFake: ['Date'] })
    const pass = (days: number) => vi.setSystemTime(Date.now() + days * 86_400_000)
    const other = `${topic}/${'c'.repeat(32)}`
    try {
      let logs = await start()
      await append(logs, block(0, WHOLE))
      await append(logs, block(0, WHOLE), ann, other)
      // The server is off for a year.
      await open.pop()?.close()
      pass(365)
      logs = await start()
      logs.release(id, ann)
      await logs.deleteUnvisited(3)
      expect(logs.size).toBe(2)
      for (let day = 0; day < 3; day++) {
        pass(1)
        await logs.deleteUnvisited(3)
      }
      expect(logs.size).toBe(1)
      await logs.use(id, ann)
      await logs.use(other, ann)
      expect([logs.get(id)?.next, logs.get(other), logs.bytes]).toEqual([1, null, 32])
      for (let day = 0; day < 9; day++) {
        pass(1)
        await logs.deleteUnvisited(3)
      }
      // A page has been open all the time.
      expect(logs.size).toBe(1)
      logs.release(id, ann)
      pass(1)
      await logs.deleteUnvisited(3)
      expect(logs.size).toBe(1)
    } finally {
      vi.useRealTimers()
    }
  })

  it("counts all logs of an owner against the owner's quota, which only the owner changes", async () => {
    const logs = await start({ perEnsemble: 50 })
    const user = (owner: string, quota: number): LogUser => ({ browser: null, access: { owner, quota } })
    const other = `${topic}/${'c'.repeat(32)}`
    expect(await append(logs, block(0, WHOLE, 168), user('ann', 300))).toBeNull()
    expect(await append(logs, block(0, WHOLE, 100), user('ann', 300), other)).toBe('full')
    expect(await append(logs, block(0, WHOLE, 18), user('ann', 300), other)).toBeNull()
    expect(await append(logs, block(1, null, 100), user('bob', 1e4))).toBe('full')
    expect(await append(logs, block(1), user('bob', 0))).toBeNull()
    expect(await append(await restart(), block(2, null, 100), user('ann', 500))).toBeNull()
  })
})
