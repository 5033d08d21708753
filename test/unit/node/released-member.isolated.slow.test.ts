import { expect, test } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import type { nodeHost } from '../../../src/node/index.ts'
import { CONTINUED, continueAfter06, storeWith06 } from '../../fixtures/releases/stored-by-0.6.ts'
import { closedLater, device, folder, group } from './node-devices.ts'

// The path is not a literal, because the generated file has no types.
const released: { readonly Keeper: typeof Keeper; readonly nodeHost: typeof nodeHost } = await import(
  new URL('../../fixtures/releases/0.6/node.js', import.meta.url).href
)
const hostOf06 = (data: string) => released.nodeHost({ data, webRtc: false })

test('the folder of a Node member of 0.6 opens with its spilled results, its ledger and its stopped group', async () => {
  const data = folder()
  const old = await released.Keeper.open({ ensemble: 'home', host: await hostOf06(data) })
  expect((await storeWith06(old)).files).toBeGreaterThan(0)
  await old.close()
  expect(await continueAfter06(await device({}, { data }))).toEqual(CONTINUED)
})

test('Node members of 0.6 and of today run the files of each other', async () => {
  const today = await device(await group())
  const own = { host: await hostOf06(folder()), onNotice: () => undefined }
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
