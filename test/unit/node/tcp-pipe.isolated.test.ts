import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { connectTcp } from '../../../src/node/net/tcp-pipe.ts'

let server: Server
let port: number
let accepted: Promise<Socket>

beforeEach(async () => {
  server = createServer({ noDelay: true })
  accepted = new Promise((resolve) => server.once('connection', resolve))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  port = (server.address() as AddressInfo).port
})

afterEach(async () => {
  const closed = new Promise((resolve) => server.close(resolve))
  ;(await accepted).destroy()
  await closed
})

const packet = (...bytes: number[]) => Buffer.from([0, 0, 0, bytes.length, ...bytes])

async function open() {
  const pipe = await connectTcp('127.0.0.1', port)
  const frames: number[][] = []
  const reasons: string[] = []
  pipe.onframe = (frame) => frames.push([...frame])
  pipe.onclose = (reason) => reasons.push(reason)
  return { pipe, frames, reasons, peer: await accepted }
}

/** Sends each piece as a segment of its own, by a pause after it. */
async function writeInTurn(peer: Socket, pieces: Buffer[]): Promise<void> {
  for (const piece of pieces) {
    await new Promise((resolve) => peer.write(piece, resolve))
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

describe('a TCP pipe', () => {
  test('delivers packets that arrive together as one frame', async () => {
    const { frames, peer } = await open()
    await writeInTurn(peer, [Buffer.concat([packet(1, 2), packet(), packet(3)])])
    await expect.poll(() => frames).toEqual([[0, 0, 0, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 1, 3]])
  })

  test('joins packets that arrive in pieces, even if their length is divided', async () => {
    const { frames, peer } = await open()
    const bytes = Buffer.concat([packet(1, 2, 3), packet(4)])
    await writeInTurn(peer, [bytes.subarray(0, 2), bytes.subarray(2, 5), bytes.subarray(5, 9), bytes.subarray(9)])
    await expect.poll(() => frames.flat()).toEqual([...bytes])
    expect(frames[0]).toEqual([...packet(1, 2, 3)])
  })

  test('sends bytes unchanged', async () => {
    const { pipe, peer } = await open()
    const received: number[] = []
    peer.on('data', (chunk: Buffer) => received.push(...chunk))
    pipe.send(new Uint8Array([0, 0, 0, 1, 9]))
    await expect.poll(() => received).toEqual([0, 0, 0, 1, 9])
  })

  test('closes after an invalid length, and reports that once', async () => {
    const { frames, reasons, peer } = await open()
    await writeInTurn(peer, [Buffer.from([0x7f, 0xff, 0xff, 0xff, 1])])
    await expect.poll(() => reasons).toEqual(['the server sent a packet of 2147483647 bytes'])
    expect(frames).toEqual([])
  })

  test('reports once that the server closed the connection', async () => {
    const { reasons, peer } = await open()
    peer.end()
    await expect.poll(() => reasons).toEqual(['the server closed the connection'])
  })

  test('closes once', async () => {
    const { pipe, reasons } = await open()
    pipe.close()
    pipe.close()
    expect(reasons).toEqual(['closed'])
  })
})

test('connecting fails if no server listens', async () => {
  const unused = createServer()
  await new Promise<void>((resolve) => unused.listen(0, '127.0.0.1', resolve))
  const { port: free } = unused.address() as AddressInfo
  await new Promise((resolve) => unused.close(resolve))
  await expect(connectTcp('127.0.0.1', free)).rejects.toThrow('ECONNREFUSED')
  await connectTcp('127.0.0.1', port)
})
