import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { TcpListener } from '../../../src/node/gateway/tcp-listener.ts'

const HERE = { host: '127.0.0.1', port: 0 }

/** Sends these bytes, and resolves with all that comes until the other side closes. */
const ask = (port: number, bytes: string | Buffer): Promise<string> =>
  new Promise((resolve) => {
    let answer = ''
    const socket = connect(port, HERE.host, () => socket.write(bytes))
    socket.on('data', (text) => {
      answer += text
    })
    socket.on('error', () => undefined)
    socket.on('close', () => resolve(answer))
  })

/** A connect request for a new session. Clients before ZooKeeper 3.4 leave out its last byte. */
function connectRequest(withReadOnly: boolean): Buffer {
  const request = Buffer.alloc(withReadOnly ? 49 : 48)
  request.writeInt32BE(request.length - 4, 0)
  request.writeInt32BE(10_000, 16)
  request.writeInt32BE(16, 28)
  return request
}

test('before it serves, the port reports that the process is alive, and disconnects clients', async () => {
  const listener = new TcpListener()
  const { port } = await listener.listen(HERE)
  try {
    expect(await ask(port, 'ruok')).toBe('imok')
    expect(await ask(port, 'isro')).toBe('null')
    expect(await ask(port, 'srvr')).toBe('This ZooKeeper instance is not currently serving requests\n')
    expect(await ask(port, connectRequest(true))).toBe('')
    listener.serve({ connected: (pipe) => pipe.close(), answer: async (word) => `${word} of the replica` })
    expect(await ask(port, 'srvr')).toBe('srvr of the replica')
    expect(await listener.listen(HERE)).toMatchObject({ port })
  } finally {
    await listener.close()
  }
})

let gateway: Gateway
let data: string
beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), 'tabkeeper-listener-'))
  gateway = await Gateway.start({ listen: HERE, data })
})
afterEach(async () => {
  await gateway.close()
  rmSync(data, { recursive: true, force: true })
})

/** The first packets that come after these bytes: as many as are asked for. */
const packetsAfter = (bytes: Buffer, count: number): Promise<readonly Buffer[]> =>
  new Promise((resolve) => {
    let all = Buffer.alloc(0)
    const socket = connect(gateway.address.port, HERE.host, () => socket.write(bytes))
    socket.on('data', (chunk: Buffer) => {
      all = Buffer.concat([all, chunk])
      const packets: Buffer[] = []
      for (let at = 0; at + 4 <= all.length;) {
        const end = at + 4 + all.readInt32BE(at)
        if (end <= all.length) packets.push(all.subarray(at + 4, end))
        at = end
      }
      if (packets.length < count) return
      socket.destroy()
      resolve(packets)
    })
  })

test('a client that omits `readOnly` gets a connect response without it, and later responses unchanged', async () => {
  // A ping, which may be answered in the same frame.
  const ping = Buffer.from([0, 0, 0, 8, 0xff, 0xff, 0xff, 0xfe, 0, 0, 0, 11])
  const [older, pong] = await packetsAfter(Buffer.concat([connectRequest(false), ping]), 2)
  expect([older?.length, older?.readInt32BE(4), older?.readInt32BE(16)]).toEqual([36, 10_000, 16])
  expect([pong?.length, pong?.readInt32BE(0)]).toEqual([16, -2])
  const [newer] = await packetsAfter(connectRequest(true), 1)
  expect(newer?.length).toBe(37)
})
