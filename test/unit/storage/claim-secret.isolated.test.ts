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

  it('accepts any secret if it was created without one, because the first secret may be mistyped', async () => {
    const { claim } = browser()
    const plain = await claim()
    await plain.release()
    await (await claim({ secretTag: 'rde' })).release()
    expect(await code(claim({ secretTag: 'red' }))).toBe(plain.recovered.ensemble)
  })

  it('can be opened with any secret, and so can its fork, after two tabs opened it with a mistyped one', async () => {
    const { claim } = browser()
    const plain = await claim()
    const { ensemble, entries } = plain.recovered
    await plain.release()
    const mistyped = [await claim({ secretTag: 'rde' }), await claim({ secretTag: 'rde' })]
    for (const tab of mistyped) await tab.release()
    expect(await code(claim({ secretTag: 'red' }).then(released))).toBe(ensemble)
    const fork = () => ({
      epoch: 1,
      from: makeZxid(0, 2),
      base: makeZxid(1, 0),
      config: entries[0] as Entry,
      snapshot: [utf8('tree')],
    })
    const begun = await claim({ secretTag: 'rde', create: 'never', ensemble, fork }).then(released)
    expect(await code(claim({ secretTag: 'red' }))).toBe(begun.recovered.ensemble)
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
