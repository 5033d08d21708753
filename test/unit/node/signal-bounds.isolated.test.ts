import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { forDriver } from '../../../src/node/stores/postgres-connections.ts'
import { decideAccess } from '../../../src/server/access.ts'
import { Client, hex } from '../../integration/servers/client.ts'

afterEach(() => void vi.useRealTimers())

test('/metrics counts the relayed bytes of both directions, also after the link has closed', async () => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  onTestFinished(() => server.close())
  const [at, id] = [`127.0.0.1:${server.address.port}`, hex()]
  const [a, b] = await Promise.all([Client.to(`ws://${at}`, id), Client.to(`ws://${at}`, id)])
  await Promise.all([a, b].map((end) => end.ask({ type: 'link', id })))
  a.socket.send(new Uint8Array(50_000))
  b.socket.send(new Uint8Array(123))
  await Promise.all([a.next(), b.next()])
  await a.close()
  expect(await (await fetch(`http://${at}/metrics`)).text()).toContain('\ntabkeeper_relayed_bytes_total 50123\n')
})

test('a call of authorize that never settles refuses its connection after 10 s, with a report', async () => {
  vi.useFakeTimers()
  const failed = vi.fn()
  const hung = decideAccess(() => new Promise(() => undefined), null, failed)
  const slow = decideAccess(() => new Promise((resolve) => setTimeout(resolve, 9999, true)), null, failed)
  await vi.advanceTimersByTimeAsync(10_000)
  expect([await hung, await slow]).toEqual([null, {}])
  expect(failed.mock.calls).toEqual([[expect.stringMatching(/^authorize has timed out.*10000 ms/)]])
})

test.each([
  ['sslmode=require', 'sslmode=verify-full'],
  ['sslmode=prefer&a=b', 'a=b&sslmode=verify-full'],
  ['sslmode=verify-ca&sslrootcert=ca.pem', 'sslrootcert=ca.pem&sslmode=verify-full'],
  ['sslmode=disable&sslmode=require', 'sslmode=verify-full'],
  ['sslmode=require&sslmode=disable', 'sslmode=require&sslmode=disable'],
  ['sslmode=no-verify', 'sslmode=no-verify'],
  ['uselibpqcompat=true&sslmode=require', 'uselibpqcompat=true&sslmode=require'],
])('so that every version of pg verifies alike, it gets %s as %s', (typed, meant) => {
  expect(forDriver(`postgres://db.invalid/notes?${typed}`)).toBe(`postgres://db.invalid/notes?${meant}`)
})
