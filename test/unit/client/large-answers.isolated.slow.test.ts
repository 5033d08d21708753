// @module-tag full
import { afterEach, beforeEach, expect, test } from 'vitest'
import { Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

test('an answer too large for a packet is refused, and costs no connection', async () => {
  const { client } = await tabs.open()
  const pad = 'y'.repeat(230)
  await tabs.until(client.create('/n'))
  for (let i = 0; i < 40; i++) {
    const ops = Array.from({ length: 1000 }, (_, j) => ({ op: 'create', path: `/n/${pad}${i * 1000 + j}` }) as const)
    await tabs.until(client.multi(ops))
  }
  const states: string[] = []
  client.onState(({ state }) => states.push(state))
  await expect(tabs.until(client.getChildren('/n'))).rejects.toMatchObject({ code: 'ThrottledOp' })
  expect(states).toEqual([])
})

test('reads are all answered, although their answers together are more than a server queues for a connection', async () => {
  const { client } = await tabs.open()
  await tabs.until(client.create('/x', new Uint8Array(1_000_000)))
  tabs.server.from = 'peer'
  const guest = (await tabs.open()).client
  const reads = Array.from({ length: 100 }, async () => (await guest.getData('/x')).data?.length)
  expect(new Set(await tabs.until(Promise.all(reads)))).toEqual(new Set([1_000_000]))
})

test('reads that were interrupted twice are resent together', async () => {
  const tab = await tabs.open()
  await tabs.until(tab.client.create('/x'))
  tabs.lag = () => 50
  tabs.step = 10
  const reads = Promise.all(Array.from({ length: 100 }, () => tab.client.getData('/x')))
  for (let cut = 0; cut < 2; cut++) {
    while (tab.client.state !== 'connected') await tabs.pass(10)
    await tabs.pass(30)
    tab.cut()
    await tabs.pass(10)
  }
  while (tab.client.state !== 'connected') await tabs.pass(10)
  await tabs.until(reads, 200)
})
