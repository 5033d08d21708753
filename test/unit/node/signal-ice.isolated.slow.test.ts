// @module-tag full
import { createHmac } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { type SignalOptions, SignalServer } from '../../../src/node/index.ts'
import { bindingResponse } from '../../../src/node/signal/stun.ts'
import { Client, hex } from '../../integration/servers/client.ts'

const listen = { host: '127.0.0.1', port: 0 }
const REQUEST = Buffer.from(`000100002112a442${'00'.repeat(12)}`, 'hex')
const STUN = { urls: ['stun:stun.invalid'] }
const route = hex()

async function start(options: SignalOptions) {
  const notices: string[] = []
  const server = await SignalServer.start({ listen, notice: (one) => notices.push(one), ...options })
  onTestFinished(() => server.close())
  const ask = async () => (await Client.to(`ws://127.0.0.1:${server.address.port}`, route)).ask({ type: 'ice' })
  return { server, notices, ask }
}

test.each([
  ['0.0.0.1', '0001 2113 2112a443'],
  ['::ffff:0.0.0.1', '0001 2113 2112a443'],
  ['::1', '0002 2113 2112a442 00000000 00000000 00000001'],
  ['1::%eth0', '0002 2113 2113a442 00000000 00000000 00000000'],
  ['0:0:3:4:5:6:7:abcd', '0002 2113 2112a442 00030004 00050006 0007abcd'],
])('the STUN response to %s has its masked address', (host, expected) => {
  const response = Buffer.from(bindingResponse(REQUEST, { host, port: 1 }) ?? [])
  expect(response.subarray(24).toString('hex')).toBe(expected.replaceAll(' ', ''))
})

test('STUN is answered at the announced port, at a limited rate', async () => {
  const { server, ask, notices } = await start({ stun: listen })
  const port = (await ask())['stunPort'] as number
  const socket = createSocket('udp4').bind(0, listen.host)
  onTestFinished(() => void socket.close())
  socket.send('no STUN', port, listen.host)
  socket.send(REQUEST, port, listen.host)
  const [response] = (await once(socket, 'message')) as [Buffer]
  expect(response.readUInt16BE(26) ^ 0x2112).toBe(socket.address().port)
  const dropped = (): number | undefined => {
    for (let i = 0; i < 100; i++) socket.send(REQUEST, port, listen.host)
    return server.health.refusals['stunRate']
  }
  await expect.poll(dropped).toBeGreaterThan(1)
  expect(notices).toEqual([expect.stringContaining('Too many STUN')])
})

test('a busy STUN port is a warning, and is taken over when it is free', async () => {
  const first = await start({ stun: listen })
  const port = (await first.ask())['stunPort'] as number
  const { ask, notices } = await start({ stun: { ...listen, port } })
  expect([await ask(), notices]).toMatchObject([{ stunPort: port }, [expect.stringContaining('EADDRINUSE')]])
  await first.server.close()
  await expect.poll(() => notices[1]).toContain('now answers')
})

test('TURN credentials expire, and beyond their rate a page gets only STUN', async () => {
  const turn = { ice: ['turn:turn.invalid', STUN], turnSecret: 'a-secret', turnCredentialsPerMinute: 1 }
  const { ask, notices } = await start({ ...turn, authorize: () => true })
  const [{ username, credential }] = (await ask())['iceServers'] as [{ username: string; credential: string }]
  expect(credential).toBe(createHmac('sha1', 'a-secret').update(username).digest('base64'))
  expect((Number.parseInt(username, 10) - Date.now() / 1000) / 3600).toBeCloseTo(24, 1)
  expect(await ask()).toEqual({ type: 'ice', iceServers: [STUN], partial: true, refreshAfter: 10_000 })
  expect(notices).toEqual([expect.stringContaining('--turn-credentials-per-minute')])
})

test.each([[[STUN]], [STUN.urls], [{ iceServers: [STUN] }], [{ iceServers: STUN }]])(
  'a function may return %j',
  async (result) => {
    const { ask } = await start({ ice: async (_, asked) => (asked === route ? result : []) })
    expect(await ask()).toEqual({ type: 'ice', iceServers: [STUN], refreshAfter: 3_600_000 })
  },
)

test.each<[string, () => unknown]>([
  ['rejects', () => Promise.reject(new Error('https://api.invalid/?token=hunter2 is down'))],
  ['hangs', () => new Promise(() => undefined)],
  ['returns nothing', () => undefined],
  ['omits the credentials', () => ['turn:turn.invalid']],
])('a function that %s is reported, and the page is told to ask again', async (_, ice) => {
  const { ask, notices } = await start({ ice: ice as never })
  expect(await ask()).toEqual({ type: 'ice', iceServers: [], partial: true, refreshAfter: 60_000 })
  expect(notices).toEqual([expect.not.stringContaining('hunter2')])
})

test.each<[string, SignalOptions, number]>([
  ['local pages', {}, 0],
  ['remote pages', { addressOf: () => '192.0.2.1' }, 1],
  ['remote pages and an empty list', { addressOf: () => '192.0.2.1', ice: [] }, 0],
])('a server with %s announces no third party, and warns of that at most once', async (_, options, count) => {
  const { ask, notices } = await start(options)
  expect([await ask(), await ask()]).toEqual(Array(2).fill({ type: 'ice', iceServers: [] }))
  expect(notices).toEqual(Array(count).fill(expect.stringContaining('--stun 3478')))
})

const TURN = { urls: ['turn:127.0.0.1'], username: 'ann', credential: 'hunter2' }

test('one unusable URL from a function is reported, and pages get the others', async () => {
  const { ask, notices } = await start({ ice: () => [STUN, 'turn:ann:hunter2@127.0.0.1?transport=tls'] })
  expect((await ask())['iceServers']).toEqual([STUN])
  expect(notices).toEqual([expect.stringContaining(' turn:127.0.0.1')])
})

test.each<[string, SignalOptions, number]>([
  ['a function', { ice: () => [TURN] }, 1],
  ['turnPublic', { ice: [TURN], turnPublic: true }, 0],
  ['authorize', { ice: () => [TURN], authorize: () => true }, 0],
])('TURN credentials cause one warning if every visitor gets them unintentionally: %s', async (_, options, count) => {
  const { ask, notices } = await start(options)
  expect([await ask(), await ask()]).toMatchObject(Array(2).fill({ iceServers: [TURN] }))
  expect(notices).toEqual(Array(count).fill(expect.stringMatching(/^(?!.*hunter2).*--turn-public/)))
})

test.each(['list', 'function'])('the port of a TURN server in a %s is left free', async (form) => {
  const first = await start({ stun: listen })
  const port = (await first.ask())['stunPort'] as number
  await first.server.close()
  const ice = [{ ...TURN, urls: [`turn:127.0.0.1:${port}?transport=tcp`] }]
  const { ask, notices } = await start({
    stun: { ...listen, port },
    ice: form === 'list' ? ice : () => ice,
    turnPublic: true,
  })
  const { iceServers, stunPort } = await ask()
  expect([iceServers, stunPort]).toEqual([[...ice, { urls: [`stun:127.0.0.1:${port}`] }], undefined])
  expect(notices).toEqual([expect.stringContaining('left free')])
  const turn = createSocket('udp4')
  onTestFinished(() => void turn.close())
  await once(turn.bind(port, listen.host), 'listening')
})
