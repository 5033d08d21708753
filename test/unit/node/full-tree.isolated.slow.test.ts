// The limit on the tree's size in Node members and gateways.
// @module-tag full
import { expect, onTestFinished, test } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { Gateway } from '../../../src/node/index.ts'
import { Command } from './command.ts'
import { childrenOf, Device, HERE, Server } from './networked-devices.ts'
import { closedLater, device, folder } from './node-devices.ts'

const REFUSED = { code: 'QuotaExceeded', message: expect.stringContaining('treeBytesMax') }
const NOTICE = expect.stringMatching(/^TreeFull: .* 100000 bytes/)
const LARGE = new Uint8Array(200_000)

/** Checks what a keeper can do whose tree is full, because of `/large`. */
async function expectFull(keeper: Keeper): Promise<void> {
  await expect(keeper.create('/more')).rejects.toMatchObject(REFUSED)
  await expect(keeper.cell('cell').set('value')).rejects.toMatchObject(REFUSED)
  expect(await keeper.locks.request('lock', () => 'held')).toBe('held')
  await keeper.delete('/large')
  await keeper.create('/more')
}

test('a member opens a stored tree that exceeds its limit', async () => {
  const host = { data: folder() }
  const first = await device({}, host)
  await first.create('/large', LARGE)
  await first.close()
  const keeper = await device({ treeBytesMax: 100_000 }, host)
  expect((await keeper.getData('/large')).data).toEqual(LARGE)
  await expectFull(keeper)
})

test('a member with a low limit leads and stores the writes of one with a higher limit', async () => {
  const server = await Server.start()
  const [small, large] = [await Device.at(server), await Device.at(server)]
  const limited = await small.open({ treeBytesMax: 100_000 })
  const other = await large.open()
  await other.create('/large', LARGE)
  await other.create('/beyond', LARGE)
  expect(await childrenOf(limited, '/')).toEqual(expect.arrayContaining(['large', 'beyond']))
  await other.delete('/beyond')
  await expectFull(limited)
  expect(small.notices).toContainEqual(NOTICE)
  expect(large.notices).not.toContainEqual(NOTICE)
})

test("a gateway refuses its clients' new data, and tells its operator", async () => {
  const notices: string[] = []
  const notice = (message: string): void => void notices.push(message)
  const { address } = closedLater(await Gateway.start({ listen: HERE, data: folder(), treeBytesMax: 100_000, notice }))
  const keeper = await device({ server: `${address.host}:${address.port}` }, {})
  await keeper.create('/large', LARGE)
  await expectFull(keeper)
  expect(notices).toContainEqual(NOTICE)
})

test('the command gateway takes its limit from --tree-bytes', async () => {
  const command = new Command(['gateway', '--listen', '127.0.0.1:0', '--data', folder(), '--tree-bytes', '100kB'])
  onTestFinished(async () => {
    command.kill('SIGKILL')
    await command.exit
  })
  const keeper = await device({ server: await command.waitFor(/ at (127\.0\.0\.1:\d+)/) }, {})
  await keeper.create('/large', LARGE)
  await expectFull(keeper)
  await command.waitFor(/TreeFull: .* 100000 bytes/)
  await keeper.close()
})
