import { describe, expect, it, vi } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import type { KeeperError } from '../../../src/base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { Claim } from '../../../src/storage/claim.ts'
import { openDatabase } from '../../../src/storage/database.ts'
import { databaseName, identityOf } from '../../../src/storage/names.ts'
import { createLog } from '../../../src/storage/recover.ts'
import { EMPTY_STATE } from '../../../src/storage/schema.ts'
import { secretTag as tagOf } from '../../../src/storage/secret-tag.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { browser } from './browser.ts'

describe('an ensemble that is opened with a secret', () => {
  const code = (opening: Promise<Claim>) =>
    opening.then(
      (claim) => claim.recovered.ensemble,
      (error: KeeperError) => error.code,
    )
  const released = async (claim: Claim): Promise<Claim> => {
    await claim.release()
    return claim
  }

  it('cannot be opened with another secret, nor with none where strangers might join, while a tab runs it or after', async () => {
    const { claim } = browser()
    const red = await claim({ secretTag: 'red' })
    const { ensemble } = red.recovered
    const young = await claim({ secretTag: 'red' })
    for (const end of [() => young.release(), () => red.release(), () => undefined]) {
      for (const secretTag of ['blue', null]) {
        expect(await code(claim({ secretTag }))).toBe('WrongSecret')
        expect(await code(claim({ secretTag, create: 'never', ensemble }))).toBe('WrongSecret')
      }
      await end()
    }
    expect(await code(claim({ secretTag: 'red' }))).toBe(ensemble)
    // Without signaling servers only pages of this browser can join, so no secret is needed.
    expect(await code(claim())).toBe(ensemble)
  })

  it('belongs to the first secret if it was created without one, and its owner can still open it without one', async () => {
    const { claim } = browser()
    const { ensemble } = (await claim().then(released)).recovered
    expect(await code(claim({ secretTag: null }).then(released))).toBe(ensemble)
    expect(await code(claim({ secretTag: 'rde' }).then(released))).toBe(ensemble)
    for (let round = 0; round < 2; round++) {
      for (const secretTag of ['red', null]) {
        const message = expect.stringMatching(/neither `secret` nor `signaling`/)
        await expect(claim({ secretTag })).rejects.toMatchObject({ code: 'WrongSecret', message })
        expect(await code(claim({ secretTag, create: 'never', ensemble }))).toBe('WrongSecret')
      }
      expect(await code(claim().then(released))).toBe(ensemble)
    }
    expect(await code(claim({ secretTag: 'rde' }))).toBe(ensemble)
  })

  it.each([false, true])(
    'is refused to a worker once it was shared without one (revocable: %s)',
    async (isRevocable) => {
      const { claim } = browser()
      const asWorker = () => claim({ secretTag: null, isLocal: true, refusesShared: true })
      const older = await claim({ isLocal: true })
      const { ensemble } = older.recovered
      expect(await code(asWorker().then(released))).toBe(ensemble)
      const shared = await claim({ secretTag: null, isLocal: false, isRevocable })
      for (const end of [() => shared.release(), () => older.release(), () => undefined]) {
        expect(await code(asWorker())).toBe('Unsupported')
        await end()
      }
      // Pages still open it, with or without signaling servers, and that does not remove the mark.
      for (const isLocal of [false, true]) expect(await code(claim({ isLocal }).then(released))).toBe(ensemble)
      expect(await code(asWorker())).toBe('Unsupported')
    },
  )

  it('belongs to the first secret while older tabs without one still run it', async () => {
    const { claim } = browser()
    const older = [await claim(), await claim(), await claim()]
    await claim({ secretTag: 'red' })
    for (const secretTag of ['blue', null]) expect(await code(claim({ secretTag }))).toBe('WrongSecret')
    for (const tab of older) await tab.release()
    for (const secretTag of ['blue', null]) expect(await code(claim({ secretTag }))).toBe('WrongSecret')
  })

  it('keeps the first secret when the log that was opened with it is deleted', async () => {
    const { claim } = browser()
    const first = await claim()
    const second = await claim()
    const append = { kind: 'append', entries: first.recovered.entries } as const
    await second.log.write([append], { relaxed: false, committed: makeZxid(0, 0) })
    for (const tab of [first, second]) await tab.release()
    await (await claim({ secretTag: 'red' })).discard()
    expect(await code(claim({ secretTag: 'blue' }))).toBe('WrongSecret')
  })

  it('gives the first secret to its fork, and a new secret only to the fork', async () => {
    const { claim } = browser()
    const { ensemble, entries } = (await claim().then(released)).recovered
    const fork = () => ({
      epoch: 1,
      from: makeZxid(0, 2),
      base: makeZxid(1, 0),
      config: entries[0] as Entry,
      snapshot: [utf8('tree')],
    })
    const move = { parent: ensemble, ignoresRunning: false }
    const moved = await claim({ secretTag: 'new', create: 'never', ensemble: 'c'.repeat(32) as EnsembleId, fork, move })
    await moved.discard()
    const begun = await claim({ secretTag: 'red', create: 'never', ensemble, fork }).then(released)
    for (const one of [ensemble, begun.recovered.ensemble])
      expect(await code(claim({ secretTag: 'blue', create: 'never', ensemble: one }))).toBe('WrongSecret')
  })

  it('keeps its secret when a page without one joins or forks it, whichever log is read', async () => {
    const { claim } = browser()
    const red = await claim({ secretTag: 'red' })
    const { ensemble, entries } = red.recovered
    const young = await claim()
    await red.discard()
    expect(await code(claim({ secretTag: 'blue' }))).toBe('WrongSecret')
    await young.log.write([{ kind: 'append', entries }], { relaxed: false, committed: makeZxid(0, 0) })
    await young.release()
    const fork = () => ({
      epoch: 1,
      from: makeZxid(0, 2),
      base: makeZxid(1, 0),
      config: entries[0] as Entry,
      snapshot: [utf8('tree')],
    })
    await claim({ create: 'never', ensemble, fork }).then(released)
    expect(await code(claim({ secretTag: 'blue' }))).toBe('WrongSecret')
  })

  it('is recognized by reading one log, however many there are, but not one that was never opened', async () => {
    const { claim, databases } = browser()
    const { ensemble } = (await claim({ secretTag: 'red' })).recovered
    const opening = vi.spyOn(databases, 'open')
    const opened: number[] = []
    for (let tab = 0; tab < 4; tab++) {
      opening.mockClear()
      await claim({ secretTag: 'red' })
      opened.push(opening.mock.calls.filter(([name]) => identityOf('shop', name) !== null).length)
    }
    expect(new Set(opened).size).toBe(1)
    // The tab that created this log crashed. The browser lists it first.
    const left = { ensemble, replica: 1 as ReplicaId }
    const db = await openDatabase(databases, databaseName('shop', left))
    await createLog(db, left, EMPTY_STATE, [])
    db.close()
    const listed = await databases.databases()
    vi.spyOn(databases, 'databases').mockResolvedValue(listed.reverse())
    expect(await code(claim({ secretTag: 'blue' }))).toBe('WrongSecret')
  })

  it('is found by its secret among others of the same name', async () => {
    const { claim } = browser()
    const red = await claim({ secretTag: 'red' })
    const blue = await claim({ secretTag: 'blue', create: 'always' })
    await blue.release()
    expect(await code(claim({ secretTag: 'blue' }))).toBe(blue.recovered.ensemble)
    expect(await code(claim({ secretTag: 'red' }))).toBe(red.recovered.ensemble)
    expect(await code(claim({ secretTag: 'green' }))).toBe('WrongSecret')
  })

  it('does not prevent a new ensemble if nothing was written to it, because its secret may have been mistyped', async () => {
    const { claim } = browser()
    const mistyped = await claim({ secretTag: 'rde' })
    await mistyped.release()
    const isUnused = () => true
    expect(await code(claim({ secretTag: 'red', isUnused, create: 'never' }))).toBe('NoNode')
    const red = await claim({ secretTag: 'red', isUnused })
    expect(red.founded).toBe(true)
    expect(await code(claim({ secretTag: 'rde', isUnused }))).toBe(mistyped.recovered.ensemble)
  })

  it('does not prevent a new ensemble if this browser has only an empty log of it, from an invitation', async () => {
    const { claim } = browser()
    const ensemble = 'a'.repeat(32) as EnsembleId
    const invited = await claim({ secretTag: 'friend', create: 'never', ensemble })
    expect(await code(claim({ secretTag: 'mine' }))).toBe('WrongSecret')
    await invited.release()
    expect((await claim({ secretTag: 'mine' })).founded).toBe(true)
  })

  it('passes its secret on to its fork', async () => {
    const { claim } = browser()
    const parent = await claim({ secretTag: 'red' })
    const { ensemble, entries } = parent.recovered
    await parent.release()
    const config = entries[0] as Entry
    const fork = () => ({ epoch: 1, from: makeZxid(0, 2), base: makeZxid(1, 0), config, snapshot: [utf8('tree')] })
    const begun = await claim({ secretTag: 'red', create: 'never', ensemble, fork })
    await begun.release()
    expect(await code(claim({ secretTag: 'blue' }))).toBe('WrongSecret')
    expect(await code(claim({ secretTag: 'red' }))).toBe(begun.recovered.ensemble)
  })
})

it('a secret is recognized by a tag that is not its key', async () => {
  const key = (byte: number) => new Uint8Array(32).fill(byte)
  // Each tag is the first half of the SHA-256 of "tabkeeper kept\n" and the key. Logs store it.
  expect(await tagOf(key(1))).toBe('80c17f37fff5253b1fe94e71d1f0b85c')
  expect(await tagOf(key(2))).toBe('6c1da91719649e56eedb4f948f836f03')
})
