// Tokens in new links, and what becomes of the links that release 0.9 has made.
import { expect, test } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { type InvitationOptions, Keeper, workFor } from '../../../src/index.ts'
import { joining } from '../../../src/keeper/joining/invitation.ts'
import { readInvitation } from '../../../src/keeper/joining/invitation-text.ts'
import { nodeHost, SignalServer } from '../../../src/node/index.ts'
import { createLog } from '../../../src/node/leveldb/recover.ts'
import { LevelStore } from '../../../src/node/leveldb/store.ts'
import { bootstrapLog } from '../../../src/replica/bootstrap.ts'
import { closedLater, device, folder, group, PATIENCE } from './node-devices.ts'

const ignore = (): void => undefined

/** Release 0.9 made these for the ensemble `home`, whose secret is that of `group()`. */
const OLD = {
  ensemble: '6930d9c7f63af1f78ad78887332e7a69' as EnsembleId,
  address: 'ws://127.0.0.1:33707/?token=old',
  member:
    'tk1-eyJuIjoiaG9tZSIsImkiOiI2OTMwZDljN2Y2M2FmMWY3OGFkNzg4ODczMzJlN2E2OSIsInMiOiJCd2NIQndjSEJ3Y0hCd2NIQndjSEJ3Y0hCd2NIQndjSEJ3Y0hCd2NIQndjPSIsInUiOlsid3M6Ly8xMjcuMC4wLjE6MzM3MDcvP3Rva2VuPW9sZCJdfQ',
  client:
    'tk1-eyJuIjoiaG9tZSIsImkiOiI2OTMwZDljN2Y2M2FmMWY3OGFkNzg4ODczMzJlN2E2OSIsInIiOiJjbGllbnQiLCJzIjoiWCtwWTliK09pVDk3WGkxMHYwS3RYSWo5L2tVc2NhK2ZDSnhlNDd4V20rUT0iLCJ1IjpbIndzOi8vMTI3LjAuMC4xOjMzNzA3Lz90b2tlbj1vbGQiXX0',
  clientOfGateway:
    'tk1-eyJuIjoiaG9tZSIsImkiOiI2OTMwZDljN2Y2M2FmMWY3OGFkNzg4ODczMzJlN2E2OSIsInIiOiJjbGllbnQiLCJ3Ijoid3NzOi8vYXBwLmV4YW1wbGUub3JnL2dhdGV3YXk_dG9rZW49b2xkIiwicyI6bnVsbCwidSI6W119',
  guest:
    'tk1-eyJuIjoicSIsImkiOiIxMGNhMDRkNTU2Mzg5NDE2MGQ0MjUxZTQxYTkyMmRhOCIsInIiOiJ3b3JrZXIiLCJvIjoiYzU4NmU0MDI3Zjg4YTdhOWQzOTk4MjEzM2IwNTM0ZDgiLCJzIjoiS29FclJxenczN0lLWXR4eElPbXJHczdIZ1VHMXBJRjRFR3RlUTZicFNCMD0iLCJ1IjpbIndzOi8vMTI3LjAuMC4xOjMzNzA3Lz90b2tlbj1vbGQiXX0',
  guestPath: '/tk/guests/q/link-10ca04d5563894160d4251e41a922da8',
  guestData:
    '{"id":"10ca04d5563894160d4251e41a922da8","key":"KoErRqzw37IKYtxxIOmrGs7HgUG1pIF4EGteQ6bpSB0=","ensemble":"6930d9c7f63af1f78ad78887332e7a69","tasks":["double"],"slots":64,"timeout":300000,"labels":{"guest":true},"until":null}',
}

test("the links of 0.9's members and guests still work", async () => {
  const data = folder()
  const store = await LevelStore.open(data)
  const identity = { ensemble: OLD.ensemble, replica: 1 as ReplicaId }
  await createLog(store, identity, bootstrapLog(identity.ensemble, identity.replica))
  await store.close()
  // The port in the links may belong to another program now, so the address is replaced.
  const { signaling, secret } = await group()
  const owner = await device({ signaling, secret }, { data })
  await owner.create(OLD.guestPath, OLD.guestData, { parents: true })
  await owner.queue('q').serveGuests({ check: ({ input, result }) => result === 2 * input })

  const host = await nodeHost({ data: folder(), webRtc: false })
  const member = closedLater(await Keeper.join(OLD.member, { signaling, host, onNotice: ignore }))
  const asGuest = { signaling, host: await nodeHost({ webRtc: false }), onNotice: ignore }
  closedLater(await workFor(OLD.guest, { double: (n) => 2 * Number(n) }, asGuest))
  expect(await (await member.queue('q').add('double', 21)).result(PATIENCE)).toBe(42)
})

test('saved links keep their addresses, with their tokens', async () => {
  expect(await joining(OLD.member, {})).toMatchObject({ signaling: [OLD.address] })
  expect(readInvitation(OLD.guest).signaling).toEqual([OLD.address])
  expect(await joining(OLD.clientOfGateway, {})).toMatchObject({ server: 'wss://app.example.org/gateway?token=old' })
})

test("the link of 0.9's thin client is refused, because it cannot identify members", async () => {
  const message = expect.stringMatching(/earlier release.*new link/)
  await expect(joining(OLD.client, {})).rejects.toMatchObject({ code: 'WrongSecret', message })
})

test('a new link has a token only if the program says so', async () => {
  const listen = { host: '127.0.0.1', port: 0 }
  const server = closedLater(await SignalServer.start({ listen, token: 'personal' }))
  const bare = `ws://127.0.0.1:${server.address.port}/`
  const signaling = [`${bare}?token=personal`]
  const keeper = await device({ signaling, secret: new Uint8Array(32), create: 'always' })
  const kinds: InvitationOptions[] = [{}, { role: 'client' }, { role: 'guest', queue: 'q', tasks: ['double'] }]
  const message = expect.stringMatching(/^(?!.*personal).*includeToken: true.*includeToken: false/)
  for (const kind of kinds)
    await expect(keeper.invitation(kind)).rejects.toMatchObject({ code: 'BadArguments', path: 'includeToken', message })
  expect(await keeper.guestLinks()).toEqual([])
  const read = async (options: InvitationOptions) => readInvitation(await keeper.invitation(options))
  for (const kind of kinds) {
    expect((await read({ ...kind, includeToken: true })).signaling).toEqual(signaling)
    expect((await read({ ...kind, includeToken: false })).signaling).toEqual([bare])
  }

  const toGateway = { role: 'client', server: 'wss://app.example.org/gateway?token=shared' } as const
  expect(await read(toGateway)).toMatchObject({ server: toGateway.server, signaling: [], secret: null })
  expect((await read({ ...toGateway, includeToken: false })).server).toBe('wss://app.example.org/gateway')

  const own = { signaling, host: await nodeHost({ data: folder(), webRtc: false }), onNotice: ignore }
  const invited = closedLater(await Keeper.join(await keeper.invitation({ includeToken: false }), own))
  await invited.create('/joined')
})
