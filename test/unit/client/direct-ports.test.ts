import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { directPorts } from '../../../src/client/direct-ports.ts'
import { portPipe } from '../../../src/client/port-pipe.ts'

it('pipes over one endpoint stay apart, and keep their frames and their end until someone listens', async () => {
  const { port1, port2 } = new MessageChannel()
  const near = directPorts(port1)
  const far = directPorts(port2)
  const first = portPipe(far(1))
  const second = portPipe(far(2))
  const sender = portPipe(near(1))
  for (const byte of [1, 2]) sender.send(Uint8Array.of(byte))
  sender.close()
  port1.postMessage({ other: 'traffic' })
  portPipe(near(2)).send(Uint8Array.of(9))
  expect(await new Promise((resolve) => (second.onframe = resolve))).toEqual(Uint8Array.of(9))
  const bytes: number[] = []
  first.onframe = (frame) => bytes.push(...frame)
  await new Promise((resolve) => (first.onclose = resolve))
  expect(bytes).toEqual([1, 2])
  port1.close()
})

it('a frame from another realm is delivered', () => {
  const { port1 } = new MessageChannel()
  const frames: Uint8Array[] = []
  portPipe(directPorts(port1)(1)).onframe = (frame) => frames.push(frame)
  port1.dispatchEvent(new MessageEvent('message', { data: runInNewContext('[1, Uint8Array.of(7).buffer]') }))
  expect(frames).toEqual([Uint8Array.of(7)])
  port1.close()
})
