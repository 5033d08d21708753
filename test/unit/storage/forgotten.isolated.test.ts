import { expect, test } from 'vitest'
import { claimIdentity } from '../../../src/storage/claim.ts'
import { storedCopies } from '../../../src/storage/copies.ts'
import { openDatabase, storedReplicas } from '../../../src/storage/database.ts'
import { databaseName } from '../../../src/storage/names.ts'
import { browser, demandReadable } from './browser.ts'

test.each(['running', 'free'])('no page opens a forgotten log that is %s, or its copies', async (state) => {
  const { claim, databases, locks } = browser()
  const { recovered, log, release } = await claim()
  const { ensemble, replica } = recovered
  await log.keepCopy(recovered.committed, [])
  if (state === 'free') await release()
  ;(await openDatabase(databases, `${databaseName('shop', recovered)}/forgotten`)).close()

  expect(await storedCopies(databases, 'shop', ensemble)).toEqual([])
  expect(await claimIdentity({ name: 'shop', databases, locks, demandReadable }, recovered)).toBeNull()
  await expect(claim({ ensemble, mustBeStored: true })).rejects.toMatchObject({ code: 'NoNode' })
  expect((await claim()).founded).toBe(true)
  const invited = await claim({ ensemble })
  expect(invited.recovered.replica).not.toBe(replica)
  expect(await storedReplicas('shop', ensemble, databases)).toEqual([invited.recovered.replica])
})

test('a claim creates no log while a `forget` of its name is not sealed', async () => {
  const { claim, databases } = browser()
  ;(await openDatabase(databases, 'tabkeeper/shop/forgotten-1')).close()
  await expect(claim()).rejects.toMatchObject({ code: 'Aborted' })
  for (const name of ['shop/2', 'shops', 'forgotten']) {
    const { ensemble } = (await claim({ name })).recovered
    expect(await storedReplicas(name, ensemble, databases)).toHaveLength(1)
  }
})
