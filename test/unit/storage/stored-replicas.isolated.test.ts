import { expect, test } from 'vitest'
import { storedReplicas } from '../../../src/storage/database.ts'
import { browser } from './browser.ts'

test('lists the replicas of one ensemble that have a log in this browser, whether a worker holds it or not', async () => {
  const { claim, databases } = browser()
  const [held, free] = [await claim(), await claim()]
  await free.release()
  await claim({ create: 'always' })
  await claim({ name: 'another shop' })
  const kept = await storedReplicas('shop', held.recovered.ensemble, databases)
  expect([...kept].sort()).toEqual([held.recovered.replica, free.recovered.replica].sort())
})
