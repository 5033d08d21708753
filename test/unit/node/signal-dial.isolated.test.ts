import { afterEach, expect, test } from 'vitest'
import { signalDial } from '../../../src/node/gateway/signal-dial.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'

const HERE = { host: '127.0.0.1', port: 0 }
let server: SignalServer | undefined
afterEach(() => server?.close())

/** Resolves when the connection has failed, or has opened and was closed again. */
const dial = (connect: ReturnType<typeof signalDial>, url: string): Promise<void> =>
  new Promise((resolve) => {
    const socket = connect(url)
    socket.onclose = () => resolve()
    socket.onopen = () => socket.close()
  })

test('the reason why a signaling server cannot be reached is reported once until a connection opens, and without the token', async () => {
  const reported: string[] = []
  const connect = signalDial((message) => reported.push(message))
  server = await SignalServer.start({ listen: HERE, path: '/signal', token: 'yes' })
  const at = `ws://127.0.0.1:${server.address.port}`
  for (const url of [`${at}/signal?token=no`, `${at}/signal?token=no`, `${at}/other?token=yes`])
    await dial(connect, url)
  expect(reported).toEqual([expect.stringContaining(`${at}/signal: `), expect.stringContaining(`${at}/other: `)])
  expect(reported[0]).toMatch(/^no signaling server .*401/)
  expect(reported[1]).toMatch(/404/)
  expect(reported.join()).not.toContain('token')

  const good = `${at}/signal?token=yes`
  await dial(connect, good)
  expect(reported).toHaveLength(2)
  await server.close()
  await dial(connect, good)
  await dial(connect, good)
  expect(reported.slice(2)).toEqual([expect.stringContaining('ECONNREFUSED')])
})

test('nothing is reported if the caller closes the socket before it opens', async () => {
  const reported: string[] = []
  server = await SignalServer.start({ listen: HERE })
  const socket = signalDial((message) => reported.push(message))(`ws://127.0.0.1:${server.address.port}`)
  socket.close()
  await new Promise((resolve) => socket.on('close', resolve))
  expect(reported).toEqual([])
})
