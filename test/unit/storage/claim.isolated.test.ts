import 'fake-indexeddb/auto'
import { describe, expect, it, vi } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { replicaLock } from '../../../src/base/liveness-locks.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { checksum } from '../../../src/storage/checksum.ts'
import { type Claim, type ClaimOptions, claimIdentity } from '../../../src/storage/claim.ts'
import { openDatabase } from '../../../src/storage/database.ts'
import { databaseName, identityOf } from '../../../src/storage/names.ts'
import { CLAIMS_PER_SCHEMA, type LogRecord, SCHEMA_VERSION } from '../../../src/storage/schema.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { bootstrapLog, browser, demandReadable } from './browser.ts'

const STRICT = { relaxed: false, committed: makeZxid(0, 0) }
const TERMS = { name: 'shop', demandReadable, allowsJournal: () => false }
/** Makes the databases of this browser impossible to delete, as real browsers sometimes do. */
const refuseToDelete = (databases: globalThis.IDBFactory) =>
  vi.spyOn(databases, 'deleteDatabase').mockImplementation(() => {
    const error = new DOMException('Internal error deleting database.', 'UnknownError')
    const request = Object.assign(new EventTarget(), { error })
    setTimeout(() => (request as IDBOpenDBRequest).onerror?.(new Event('error')))
    return request as IDBOpenDBRequest
  })
const databaseNames = async (databases: globalThis.IDBFactory) =>
  (await databases.databases()).flatMap(({ name }) => (identityOf('shop', name ?? '') === null ? [] : [name]))

describe('claimReplica', () => {
  it('creates an ensemble if there is no log, and writes the bootstrap records to the new log', async () => {
    const claim = await browser().claim()
    expect(claim).toMatchObject({ founded: true })
    expect(claim.recovered.entries).toEqual(bootstrapLog(claim.recovered.ensemble, claim.recovered.replica))
  })

  it('lets a second tab join the same ensemble with an empty log, and gives all tabs the same browser id', async () => {
    const { claim } = browser()
    const [a, b] = await Promise.all([claim(), claim()])
    expect([a.founded, b.founded].sort()).toEqual([false, true])
    expect(a.recovered.ensemble).toBe(b.recovered.ensemble)
    expect(a.recovered.replica).not.toBe(b.recovered.replica)
    expect((a.founded ? b : a).recovered.entries).toEqual([])
    expect(a.browser).toBe(b.browser)
  })

  it('reports whether the ensemble that an empty log joins is unused, for a new log and for one that was here before', async () => {
    const { claim } = browser()
    const isUnused = ({ entries }: Claim['recovered']) => entries.length === 2
    const first = await claim({ isUnused })
    const second = await claim({ isUnused })
    expect([first.joinsUnused, second.joinsUnused]).toEqual([false, true])
    await second.release()
    const again = await claim({ isUnused })
    expect([again.recovered.replica, again.joinsUnused]).toEqual([second.recovered.replica, true])
    await again.release()
    await first.log.write(
      [{ kind: 'append', entries: [{ zxid: makeZxid(1, 1), kind: 'txn', bytes: utf8('x') }] }],
      STRICT,
    )
    const later = [await claim({ isUnused }), await claim({ isUnused })]
    expect(later.map(({ joinsUnused }) => joinsUnused)).toEqual([false, false])
    // No remaining log shows whether anything was written to the ensemble.
    await first.discard()
    expect((await claim({ isUnused })).joinsUnused).toBe(false)
  })

  it("decides whether it is unused from the creator's log, not from one that may lack entries", async () => {
    const { claim, databases } = browser()
    const isUnused: ClaimOptions['isUnused'] = ({ entries, replica }) =>
      entries.length === 2 && new TextDecoder().decode(entries[0]?.bytes) === String(replica)
    const first = await claim({ isUnused })
    const second = await claim({ isUnused })
    await second.log.write([{ kind: 'append', entries: first.recovered.entries }], STRICT)
    const awaits = async () => (await claim({ isUnused })).joinsUnused
    const list = databases.databases.bind(databases)
    // The result must not depend on the order in which the browser lists the logs.
    expect(await awaits()).toBe(true)
    vi.spyOn(databases, 'databases').mockImplementation(async () => (await list()).reverse())
    expect(await awaits()).toBe(true)
    const config = first.recovered.entries[0] as Entry
    await second.log.saveSnapshot(makeZxid(0, 2), config, [utf8('tree')], makeZxid(0, 2))
    expect(await awaits()).toBe(false)
  })

  it('reports to a tab that it waits for another tab to finish', async () => {
    const { claim } = browser()
    let waited = 0
    await Promise.all([claim(), claim({ onWaiting: () => waited++ })])
    expect(waited).toBe(1)
  })

  it('prefers the identity of a voter, and gives it a higher incarnation', async () => {
    const { claim } = browser()
    const voter = await claim()
    const observer = await claim()
    await observer.log.write(
      [
        {
          kind: 'append',
          entries: [...voter.recovered.entries, { zxid: makeZxid(1, 1), kind: 'txn', bytes: utf8('x') }],
        },
      ],
      STRICT,
    )
    await observer.release()
    await voter.release()
    const again = await claim()
    expect(again.founded).toBe(false)
    expect(again.recovered.replica).toBe(voter.recovered.replica)
    expect(again.recovered.incarnation).toBeGreaterThan(voter.recovered.incarnation)
    expect((await claim()).recovered.replica).toBe(observer.recovered.replica)
  })

  it('deletes unneeded logs: that of a former voter immediately, that of an observer after a week', async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2026, 5, 1) })
    try {
      const { databases, claim } = browser()
      const tabs = [await claim(), await claim(), await claim(), await claim()]
      const [voter, retired, observer, ahead] = tabs as [Claim, Claim, Claim, Claim]
      const ids = tabs.map(({ recovered }) => recovered.replica)
      const config = (n: number, voters: readonly number[]): Entry => ({
        zxid: makeZxid(1, n),
        kind: 'config',
        bytes: utf8(voters.join(',')),
      })
      const both = config(1, ids.slice(0, 2))
      const [first, later] = [voter.recovered.entries, config(3, ids.slice(0, 1))]
      const txn: Entry = { zxid: makeZxid(1, 2), kind: 'txn', bytes: utf8('x') }
      const more: Entry = { zxid: makeZxid(1, 4), kind: 'txn', bytes: utf8('y') }
      const knows = (n: number) => ({ relaxed: false, committed: makeZxid(1, n) })
      await voter.log.write([{ kind: 'append', entries: [both, txn, later] }], knows(2))
      await retired.log.write([{ kind: 'append', entries: [...first, both, txn] }], knows(1))
      await observer.log.write([{ kind: 'append', entries: [...first, both] }], knows(1))
      await ahead.log.write([{ kind: 'append', entries: [...first, both, txn, later, more] }], knows(4))
      for (const tab of tabs) await tab.release()
      const left = async () => new Set(await databaseNames(databases))
      const nameOf = (tab: Claim) => databaseName('shop', tab.recovered)

      // The voter does not know yet that the configuration without the other one is committed.
      const again = await claim()
      expect(again.recovered.replica).toBe(voter.recovered.replica)
      expect((await left()).size).toBe(4)
      await again.log.write([{ kind: 'append', entries: [{ ...more, bytes: utf8('z') }] }], knows(4))
      await again.release()

      await (await claim()).release()
      expect(await left()).toEqual(new Set([voter, observer, ahead].map(nameOf)))
      vi.setSystemTime(Date.UTC(2026, 5, 9))
      await (await claim()).release()
      expect(await left()).toEqual(new Set([voter].map(nameOf)))
    } finally {
      vi.useRealTimers()
    }
  })

  it('adopts the identity of a dead tab although a frozen tab waited for its lock, but not that of a live tab', async () => {
    const { claim, databases, locks } = browser()
    const dead = await claim()
    const { ensemble, replica } = dead.recovered
    const take = () => claimIdentity({ ...TERMS, databases, locks }, { ensemble, replica })
    expect(await take()).toBeNull()
    // Another tab watches the lock, freezes, and is granted the lock when its holder dies.
    void locks.request(replicaLock({ ensemble, replica }), { mode: 'shared' }, () => new Promise(() => {}))
    await dead.release()
    const taken = await take()
    expect(taken?.recovered.replica).toBe(replica)
    expect(taken?.recovered.incarnation).toBeGreaterThan(dead.recovered.incarnation)
    expect(await take()).toBeNull()
    await taken?.release()
    expect(await take()).not.toBeNull()
  })

  it('deletes the remains of a crashed creator, and creates an ensemble', async () => {
    const { claim, databases } = browser()
    const left = databaseName('shop', { ensemble: 'f'.repeat(32) as EnsembleId, replica: 5 as ReplicaId })
    ;(await openDatabase(databases, left)).close()
    const claimed = await claim()
    expect(claimed.founded).toBe(true)
    expect(await databaseNames(databases)).toEqual([databaseName('shop', claimed.recovered)])
  })

  it('opens a log even if the remains of a crashed creator cannot be deleted', async () => {
    const { claim, databases } = browser()
    const first = await claim()
    await first.release()
    const { ensemble, replica } = first.recovered
    ;(await openDatabase(databases, databaseName('shop', { ensemble, replica: 5 as ReplicaId }))).close()
    const deleting = refuseToDelete(databases)
    expect((await claim()).recovered.replica).toBe(replica)
    expect(deleting).toHaveBeenCalledOnce()
  })

  it('keeps no lock if the new database cannot be opened', async () => {
    const { claim, databases, locks } = browser()
    const opening = vi.spyOn(databases, 'open').mockImplementation(() => {
      throw new DOMException('The disk is full.', 'QuotaExceededError')
    })
    await expect(claim()).rejects.toMatchObject({ code: 'StorageFailed' })
    opening.mockRestore()
    expect((await locks.query()).held).toEqual([])
  })

  it("rejects 'never' if there is no log, and creates nothing", async () => {
    const { claim, databases } = browser()
    await expect(claim({ create: 'never' })).rejects.toMatchObject({ code: 'NoNode' })
    expect(await databaseNames(databases)).toEqual([])
    expect((await claim()).founded).toBe(true)
  })

  it('leaves a database of a later schema alone, and creates no other ensemble', async () => {
    const { claim, databases } = browser()
    const name = databaseName('shop', { ensemble: 'e'.repeat(32) as EnsembleId, replica: 5 as ReplicaId })
    await new Promise<void>((resolve) => {
      const request = databases.open(name, (SCHEMA_VERSION + 1) * CLAIMS_PER_SCHEMA)
      request.onsuccess = () => {
        request.result.close()
        resolve()
      }
    })
    const [found, known] = [`has schema ${SCHEMA_VERSION + 1}`, `knows schema ${SCHEMA_VERSION}`]
    await expect(claim()).rejects.toMatchObject({
      code: 'UpdateNeeded',
      message: expect.stringMatching(`${found}, this page ${known}`),
    })
    expect(await databaseNames(databases)).toEqual([name])
  })

  describe('a log of a later format', () => {
    const z = makeZxid(1, 1)
    const raised: Entry = { zxid: z, kind: 'format', bytes: utf8('2') }
    const later: Entry = { zxid: makeZxid(1, 2), kind: 'txn', bytes: utf8('who knows') }

    /** All that the database contains, and its version, which counts the claims. */
    async function content(databases: globalThis.IDBFactory, name: string) {
      const db = await openDatabase(databases, name)
      const stores = ['identity', 'state', 'log', 'snapshot'] as const
      const all = await Promise.all(stores.flatMap((store) => [db.getAllKeys(store), db.getAll(store)]))
      const { version } = db
      db.close()
      return { version, all }
    }

    /** A log that a later build has closed. `tail` is what that build wrote last. */
    async function left(tail: readonly Entry[], garble: 'a later record' | 'nothing' = 'nothing') {
      const here = browser()
      const { log, recovered, release } = await here.claim()
      await log.write([{ kind: 'append', entries: tail }], STRICT)
      if (garble !== 'nothing') await log.write([{ kind: 'append', entries: [later] }], STRICT)
      await release()
      const name = databaseName('shop', recovered)
      if (garble !== 'nothing') {
        const db = await openDatabase(here.databases, name)
        const record = (await db.get('log', later.zxid)) as LogRecord
        // An entry of an unknown kind: this build cannot read the record.
        const bytes = record.bytes.slice()
        bytes[12] = 99
        await db.put('log', { ...record, bytes, sum: checksum(bytes) }, later.zxid)
        db.close()
      }
      return { ...here, identity: recovered, name }
    }

    it.each([
      ['as its last record', [raised], 'nothing'],
      ['amid the log', [raised, later], 'nothing'],
      ['before records that look garbled', [raised], 'a later record'],
    ] as const)('%s: it is not claimed, and none of its bytes change', async (_where, tail, garble) => {
      const { claim, databases, locks, identity, name } = await left(tail, garble)
      const before = await content(databases, name)
      const options = { name: 'shop', databases, locks, demandReadable }
      // The second round shows that the first one released the locks.
      for (let time = 0; time < 2; time++) {
        await expect(claim()).rejects.toMatchObject({ code: 'UpdateNeeded' })
        await expect(claimIdentity(options, identity)).rejects.toMatchObject({ code: 'UpdateNeeded' })
      }
      expect(await databaseNames(databases)).toEqual([name])
      expect(await content(databases, name)).toEqual(before)
      if (garble !== 'nothing') return
      const { recovered } = await claim({ demandReadable: () => undefined })
      expect(recovered.entries.slice(-tail.length)).toEqual(tail)
    })

    it('in a snapshot is recognized by its configuration, and not claimed either', async () => {
      const here = browser()
      const { log, recovered, release } = await here.claim()
      await log.write([{ kind: 'append', entries: [raised] }], STRICT)
      await log.saveSnapshot(z, raised, [utf8('tree')], z)
      await release()
      const name = databaseName('shop', recovered)
      const before = await content(here.databases, name)
      await expect(here.claim()).rejects.toMatchObject({ code: 'UpdateNeeded' })
      expect(await content(here.databases, name)).toEqual(before)
    })

    it('prevents the claim of an older log of its ensemble, but not that of another ensemble', async () => {
      const here = browser()
      const [old, young] = [await here.claim(), await here.claim()]
      const other = await here.claim({ create: 'always' })
      await young.log.write([{ kind: 'append', entries: [{ ...raised, zxid: makeZxid(0, 1) }] }], STRICT)
      await Promise.all([old.release(), young.release(), other.release()])
      for (const options of [{}, { ensemble: old.recovered.ensemble }])
        await expect(here.claim(options)).rejects.toMatchObject({ code: 'UpdateNeeded' })
      const claimed = await here.claim({ ensemble: other.recovered.ensemble })
      expect(claimed.recovered.replica).toBe(other.recovered.replica)
    })
  })

  it('opens a log even if that of a replica without its former vote cannot be deleted', async () => {
    const { claim, databases } = browser()
    const [voter, retired] = [await claim(), await claim()]
    const config = (counter: number, ids: readonly Claim[]): Entry => ({
      zxid: makeZxid(1, counter),
      kind: 'config',
      bytes: utf8(ids.map(({ recovered }) => recovered.replica).join(',')),
    })
    const knows = { relaxed: false, committed: makeZxid(1, 2) }
    const both = config(1, [voter, retired])
    await voter.log.write([{ kind: 'append', entries: [both, config(2, [voter])] }], knows)
    await retired.log.write([{ kind: 'append', entries: [...voter.recovered.entries, both] }], knows)
    await Promise.all([voter.release(), retired.release()])
    const deleting = refuseToDelete(databases)
    expect((await claim()).recovered.replica).toBe(voter.recovered.replica)
    expect(deleting).toHaveBeenCalledOnce()
  })

  it('reads the snapshot of the log that it opens, and no other one', async () => {
    const { claim } = browser()
    const tabs = [await claim(), await claim(), await claim()]
    const chunks = Array.from({ length: 40 }, () => new Uint8Array(1000))
    const first = tabs[0] as Claim
    for (const { log, recovered } of tabs) {
      if (recovered.entries.length === 0)
        await log.write([{ kind: 'append', entries: first.recovered.entries }], STRICT)
      await log.saveSnapshot(makeZxid(0, 2), first.recovered.entries[0] as Entry, chunks, makeZxid(0, 2))
    }
    for (const { release } of tabs) await release()
    const read: number[] = []
    const { recovered } = await claim({ onRead: (bytes) => void read.push(bytes) })
    expect(recovered.snapshot).toEqual(chunks)
    expect(read.reduce((sum, bytes) => sum + bytes)).toBe(40_000)
    // In parts, so that the page can be told.
    expect(read.filter((bytes) => bytes > 0).length).toBeGreaterThan(1)
  })

  it('opens the log with the highest replica id among equal voters, because that one wins the election', async () => {
    const { claim } = browser()
    const founder = await claim()
    const others = [await claim(), await claim()]
    for (const { log } of others) await log.write([{ kind: 'append', entries: founder.recovered.entries }], STRICT)
    const tabs = [founder, ...others]
    await Promise.all(tabs.map((tab) => tab.release()))
    const voters = tabs.map(({ recovered }) => recovered.replica)
    expect((await claim({ votersOf: () => voters })).recovered.replica).toBe(Math.max(...voters))
  })

  it('opens the next best log if the snapshot of the best one is damaged, and deletes none', async () => {
    const { claim, databases } = browser()
    const [best, other] = [await claim(), await claim()]
    const entries = best.recovered.entries
    await other.log.write([{ kind: 'append', entries }], STRICT)
    await best.log.saveSnapshot(makeZxid(0, 2), entries[0] as Entry, [utf8('tree')], makeZxid(0, 2))
    await Promise.all([best.release(), other.release()])
    const name = databaseName('shop', best.recovered)
    const db = await openDatabase(databases, name)
    const [key] = await db.getAllKeys('snapshot')
    await db.put('snapshot', { bytes: utf8('eert'), sum: 1 }, key)
    db.close()
    const opened = await claim()
    expect(opened.recovered.replica).toBe(other.recovered.replica)
    expect(await databaseNames(databases)).toHaveLength(2)
    // While another tab runs the ensemble, a third one joins with an empty log. Alone it would not.
    expect((await claim()).recovered.entries).toEqual([])
    await opened.discard()
  })

  it('creates no other ensemble if the only log is damaged', async () => {
    const { claim, databases } = browser()
    const only = await claim()
    await only.log.saveSnapshot(makeZxid(0, 2), only.recovered.entries[0] as Entry, [utf8('tree')], makeZxid(0, 2))
    await only.release()
    const db = await openDatabase(databases, databaseName('shop', only.recovered))
    const [key] = await db.getAllKeys('snapshot')
    await db.put('snapshot', { bytes: utf8('eert'), sum: 1 }, key)
    db.close()
    await expect(claim()).rejects.toMatchObject({ code: 'StorageFailed' })
    expect(await databaseNames(databases)).toHaveLength(1)
  })

  it('prefers the running one of two ensembles of the same name', async () => {
    const { claim } = browser()
    const first = await claim()
    const second = await claim({ create: 'always' })
    expect(second).toMatchObject({ founded: true })
    await first.release()
    const third = await claim()
    expect(third.recovered.ensemble).toBe(second.recovered.ensemble)
  })

  it('joins the ensemble of an invitation, whether there is a log of it or not', async () => {
    const ensemble = 'a'.repeat(32) as EnsembleId
    const joined = await browser().claim({ create: 'never', ensemble })
    expect(joined).toMatchObject({ founded: false, recovered: { ensemble, entries: [] } })
  })
})

it('an open log deletes those of closed tabs, unless they are ahead of it', async () => {
  const { claim, databases } = browser()
  const [voter, open, closed, ahead] = [await claim(), await claim(), await claim(), await claim()]
  const { entries } = voter.recovered
  const later = { zxid: makeZxid(1, 1), kind: 'txn', bytes: utf8('x') } as const
  await ahead.log.write([{ kind: 'append', entries: [...entries, later] }], STRICT)
  await Promise.all([closed.release(), ahead.release()])
  const last = makeZxid(0, 2)
  await voter.log.deleteUnneeded?.({ config: entries[0] ?? null, currentEpoch: 0, last, committed: last })
  const kept = [voter, open, ahead].map(({ recovered }) => databaseName('shop', recovered))
  expect((await databaseNames(databases)).sort()).toEqual(kept.sort())
})
