import { expect, onTestFinished, test } from 'vitest'
import { broadcastPorts } from '../../../src/transport/broadcast-ports.ts'
import { portByteChannel } from '../../../src/transport/port-byte-channel.ts'

function side(token: string) {
  const ports = broadcastPorts(token)
  const seen: string[] = []
  const open = (name: keyof typeof ports) => {
    const channel = portByteChannel(ports[name])
    channel.onframe = (frame) => seen.push(`${name} ${frame}`)
    channel.onclose = () => seen.push(`${name} closed`)
    return channel
  }
  onTestFinished(() => ports.control.close())
  return { control: open('control'), bulk: open('bulk'), seen }
}

test('frames that were sent before the other side listened arrive once, in order and unchanged', async () => {
  const token = crypto.randomUUID()
  const early = side(token)
  const reused = Uint8Array.of(1)
  early.control.send(reused)
  early.bulk.send(reused.fill(2))
  const late = side(token)
  late.control.send(Uint8Array.of(3))
  await expect.poll(() => early.seen).toEqual(['control 3'])
  early.bulk.close('done')
  early.control.send(Uint8Array.of(4))
  await expect.poll(() => late.seen).toEqual(['control 1', 'bulk 2', 'bulk closed', 'control 4'])
})

test('a lost frame of any port closes the link at both sides, and nothing after it is delivered', async () => {
  const tokens = [crypto.randomUUID(), crypto.randomUUID()] as const
  const near = new BroadcastChannel(`tabkeeper-link:${tokens[0]}`)
  const far = new BroadcastChannel(`tabkeeper-link:${tokens[1]}`)
  onTestFinished(() => {
    near.close()
    far.close()
  })
  near.onmessage = ({ data }) => data[1] === 'bulk' || far.postMessage(data)
  far.onmessage = ({ data }) => near.postMessage(data)
  const sender = side(tokens[0])
  const receiver = side(tokens[1])
  sender.control.send(Uint8Array.of(1))
  sender.bulk.send(Uint8Array.of(2))
  sender.control.send(Uint8Array.of(3))
  await expect.poll(() => sender.seen).toEqual(['control closed'])
  expect(receiver.seen).toEqual(['control 1', 'control closed', 'bulk closed'])
})
