// Tabs stay open for weeks, and are reloaded often. Their logs must stay small, and open again.
// @module-tag full
import { expect, test } from 'vitest'
import { Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('a tab that died just after a snapshot opens again, any number of times', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1, { snapshotEvery: 10 })
  const client = tab.client()
  for (let i = 0; tab.disk.base === 0; i++) await during(time, client.create(`/n${i}`))
  for (let life = 0; life < 3; life++) {
    tab.reopen()
    await time.advance(3000)
    expect(await tab.replica.inspect()).toMatchObject({ role: 'leading', serving: true })
  }
})

test('the log of a page that is reloaded often is still cut after snapshots', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1, { snapshotEvery: 100 })
  for (let life = 0; life < 10; life++) {
    const client = tab.client()
    for (let i = 0; i < 60; i++) await during(time, client.create(`/l${life}-${i}`))
    await during(time, client.close())
    await tab.replica.close()
    tab.reopen()
  }
  expect(tab.disk.entries.length).toBeLessThan(300)
})

test('the log of a few large values that are written often stays small on the disk', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const client = tab.client()
  for (let i = 0; i < 10; i++) await during(time, client.create(`/n${i}`))
  const sizes: number[] = []
  const bytes = async () => (await tab.replica.inspect()).storage.bytes ?? 0
  for (let life = 0; life < 2; life++) {
    const writer = tab.client()
    for (let i = 0; i < 45; i++) {
      await during(time, writer.setData(`/n${i % 10}`, new Uint8Array(1_000_000)))
      sizes.push(await bytes())
    }
    await tab.replica.close()
    tab.reopen()
  }
  // 90 MB were written.
  expect(Math.max(...sizes)).toBeLessThan(40_000_000)
  expect(tab.disk.entries.length).toBeLessThan(40)
})
