import { test as anyTest, expect } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import type { nodeHost } from '../../../src/node/index.ts'
import { HAS_HISTORY, importBuilt } from '../../fixtures/releases/built.ts'
import { RECENT_RELEASES, type Release } from '../../fixtures/releases/releases.ts'
import { CONTINUED, continueAfter06, storeWith06 } from '../../fixtures/releases/stored-by-0.6.ts'
import { CONTINUED_AFTER_07, continueAfter07, storeWith07 } from '../../fixtures/releases/stored-by-0.7.ts'
import { CONTINUED_AFTER_08, continueAfter08, storeWith08 } from '../../fixtures/releases/stored-by-0.8.ts'
import { closedLater, device, folder, group } from './node-devices.ts'

const test = anyTest.skipIf(!HAS_HISTORY)

const load = (release: Release): Promise<{ readonly Keeper: typeof Keeper; readonly nodeHost: typeof nodeHost }> =>
  importBuilt(release, 'node.js')

async function openWith(release: Release, data: string): Promise<Keeper> {
  const released = await load(release)
  return released.Keeper.open({ ensemble: 'home', host: await released.nodeHost({ data, webRtc: false }) })
}

test('the folder of a Node member of 0.6 opens with its spilled results, its ledger and its stopped group', async () => {
  const data = folder()
  const old = await openWith('0.6', data)
  expect((await storeWith06(old)).files).toBeGreaterThan(0)
  await old.close()
  expect(await continueAfter06(await device({}, { data }))).toEqual(CONTINUED)
})

test('the folder of a Node member of 0.7 opens with its mapped ids, an incomplete job and a half-deleted one', async () => {
  const data = folder()
  const old = await openWith('0.7', data)
  expect(await storeWith07(old)).toMatch(/5 results .*deleted/)
  await old.close()
  expect(await continueAfter07(await device({}, { data }))).toEqual(CONTINUED_AFTER_07)
})

test('the folder of a Node member of 0.8 opens with the meta of its jobs', async () => {
  const data = folder()
  const old = await openWith('0.8', data)
  await storeWith08(old)
  await old.close()
  expect(await continueAfter08(await device({}, { data }))).toEqual(CONTINUED_AFTER_08)
})

test.each(RECENT_RELEASES)('Node members of %s and of today run the files of each other', async (release) => {
  const released = await load(release)
  const today = await device(await group())
  const own = { host: await released.nodeHost({ data: folder(), webRtc: false }), onNotice: () => undefined }
  const old = closedLater(await released.Keeper.join(await today.invitation(), own))
  for (const [name, adding, working] of [
    ['a', today, old],
    ['b', old, today],
  ] as const) {
    await working.queue(name).worker({ shout: async (file: unknown) => new Blob([file as Blob, '!']) })
    const job = await adding.queue(name).map('shout', [new Blob(['x']), new Blob(['y'])])
    const results = (await job.result()) as Blob[]
    expect(await Promise.all(results.map((one) => one.text()))).toEqual(['x!', 'y!'])
  }
})
