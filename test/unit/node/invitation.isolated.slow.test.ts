// An invitation must work even if its creator disappears as soon as the call has resolved.
// @module-tag full
import { cpSync } from 'node:fs'
import { expect, test } from 'vitest'
import { SignalServer } from '../../../src/node/index.ts'
import { closedLater, device, folder, group } from './node-devices.ts'

async function server(keep: string, firstStart: boolean): Promise<string[]> {
  const started = closedLater(await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep, firstStart }))
  return [`ws://127.0.0.1:${started.address.port}`]
}

test('the server has stored the vote when `invitation` resolves', async () => {
  const store = folder()
  const creator = await device({ signaling: await server(store, true), secret: 's'.repeat(32), create: 'always' })
  await creator.create('/plan')
  await creator.invitation()
  // The creator cannot reach a second server, which has the store as it is at this moment.
  const copy = folder()
  cpSync(store, copy, { recursive: true, filter: (path) => !path.endsWith('LOCK') })
  const { voters, replica, joint } = await creator.inspect()
  expect({ votes: voters.includes(replica), joint }).toEqual({ votes: false, joint: false })
  const newcomer = await device({ signaling: await server(copy, false), secret: 's'.repeat(32), create: 'never' })
  await newcomer.create('/plan/first')
})

test('`invitation` leaves the vote where it is with `keepVote`', async () => {
  const creator = await device({ ...(await group()), create: 'always', keepVote: true })
  await creator.invitation()
  const { voters, replica } = await creator.inspect()
  expect(voters).toEqual([replica])
})
