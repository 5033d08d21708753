import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { FramePipe } from '../../../../src/base/frame-pipe.ts'
import { GuestChannel } from '../../../../src/task-worker/guests/guest-channel.ts'

const ACK = [0, 0, 0, 1, 2]

/** Sends a file through a bottleneck with an endless queue. Resolves with the most chunks in flight. */
async function mostInFlight(mbit: number, roundTrip: number): Promise<number> {
  const ackTimes: number[] = []
  let now = 0
  let freeAt = 0
  let most = 0
  const ignore = (): void => undefined
  const send = ({ length }: Uint8Array): void => {
    freeAt = Math.max(now, freeAt) + length / (125 * mbit)
    if (length > 1000) most = Math.max(most, ackTimes.push(freeAt + roundTrip))
  }
  const pipe: FramePipe = { send, close: ignore, onframe: null, onclose: null }
  const listener = { announced: ignore, received: ignore, closed: ignore }
  const channel = new GuestChannel(pipe, { now: () => now, after: () => ignore }, listener)
  channel.send('file', { text: '', parts: [new Uint8Array(4 * 2 ** 20)] })
  while (channel.sent !== undefined) {
    await nextTurn()
    if (ackTimes.length === 0) continue
    now = ackTimes.shift() as number
    pipe.onframe?.(Uint8Array.from(ACK))
  }
  return most
}

test("a guest's file does not fill the queue of a slow uplink", async () => {
  expect(await mostInFlight(2, 80)).toBeLessThanOrEqual(3)
})

test.each([80, 300])('it uses the whole window on a fast link with a round trip of %i ms', async (roundTrip) => {
  expect(await mostInFlight(50, roundTrip)).toBe(8)
})
