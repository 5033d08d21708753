import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { StunResponder } from '../../../src/node/signal/stun.ts'
import { Refusals } from '../../../src/server/refusals.ts'

// Giving an interface a second address needs root, but Linux routes all of 127.0.0.0/8.
const HOSTS = vi.hoisted(() => (process.platform === 'linux' ? ['127.0.0.1', '127.0.0.2'] : ['127.0.0.1']))
vi.mock('node:os', () => ({ networkInterfaces: () => ({ lo: HOSTS.map((address) => ({ address, family: 'IPv4' })) }) }))

test('a STUN response comes from the address that was asked', async () => {
  const responder = new StunResponder(0, new Refusals(expect.unreachable), expect.unreachable)
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  onTestFinished(() => {
    responder.close()
    socket.close()
  })
  await responder.attempted
  for (const host of HOSTS) {
    socket.send(Buffer.from(`000100002112a442${'00'.repeat(12)}`, 'hex'), responder.port, host)
    expect((await once(socket, 'message'))[1]).toMatchObject({ address: host, port: responder.port })
  }
})
