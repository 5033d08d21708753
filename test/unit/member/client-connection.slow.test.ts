import { afterEach, beforeEach, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { raceRelay } from '../../../src/member/links/client-connection.ts'
import { type Connection, type ConnectionEvents, FAILED, type OpenConnection } from '../../../src/mesh/connection.ts'
import { channelsBy } from '../../../src/mesh/data-channels.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'

const within = { timeout: 60_000 }
let server: SignalServer
const connections: Connection[] = []
beforeEach(async () => {
  server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 } })
})
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close()
  await server.close()
})

/** A client and a member with a real relay. Their WebRTC connects when the test calls `findPath`. */
function pair({ memberRelays = true } = {}) {
  const sockets: WebSocket[] = []
  const linkSockets = () => {
    sockets.push(new WebSocket(`ws://127.0.0.1:${server.address.port}`).on('error', () => undefined))
    return sockets.slice(-1)
  }
  const servers = { links: true, roundTrip: 0, check: () => undefined, linkSockets }
  const withRelay = raceRelay({ servers, now: () => performance.now(), report: expect.unreachable })
  const direct = [0, 1].map(() => new Map<number, RTCDataChannel>())
  const webRtcEvents: ConnectionEvents[] = []
  const side = (i: number) => {
    const end = { control: null as unknown as RTCDataChannel, received: [] as unknown[], closed: [] as string[] }
    const webRtc: OpenConnection = (_initiator, _servers, events) => {
      webRtcEvents.push(events)
      const channelOf = ({ id }: { readonly id: number }): RTCDataChannel => {
        const send = (data: unknown) => queueMicrotask(() => direct[1 - i]?.get(id)?.onmessage?.({ data } as never))
        const channel = { readyState: 'open', bufferedAmount: 0, send, close: () => undefined } as never
        direct[i]?.set(id, channel)
        return channel
      }
      events.onchannels(channelsBy(channelOf))
      if (i === 1) events.onsignal({ type: 'answer', sdp: '' })
      return { signal: () => undefined, close: () => undefined }
    }
    connections[i] = (i === 0 || memberRelays ? withRelay(webRtc) : webRtc)(i === 0, [], {
      onchannels: ({ control }) => {
        end.control = control
        control.onmessage = ({ data }) => end.received.push(data)
      },
      onsignal: (step) => connections[1 - i]?.signal(step),
      onclose: (reason) => end.closed.push(reason),
    })
    return end
  }
  const ends = [side(0), side(1)] as const
  return {
    ...{ ends, sockets, webRtcEvents },
    opened: () => expect.poll(() => ends.map(({ control }) => control.readyState), within).toEqual(['open', 'open']),
    findPath: () => {
      for (const channels of direct) for (const channel of channels.values()) channel.onopen?.(new Event('open'))
    },
  }
}

test('a relayed connection moves to WebRTC without losing or reordering a message', async () => {
  const { ends, opened, findPath } = pair()
  await opened()
  const sent = Array.from({ length: 60 }, (_, n) => (n % 2 === 0 ? `text ${n}` : new Uint8Array(n).fill(n).buffer))
  for (const [n, message] of sent.entries()) {
    if (n === 40) findPath()
    for (const { control } of ends) control.send(message as string)
  }
  await expect.poll(() => server.health.links, within).toBe(0)
  for (const { control } of ends) control.send('last')
  for (const { received } of ends) await expect.poll(() => received, within).toEqual([...sent, 'last'])
  expect(ends.flatMap(({ closed }) => closed)).toEqual([])
})

test('a relayed connection outlives WebRTC, and delivers what was sent before it is closed', async () => {
  const { ends, opened, webRtcEvents } = pair()
  for (const { onclose } of webRtcEvents) onclose(FAILED)
  await opened()
  ends[1].control.send('revoked')
  connections[1]?.close()
  await expect.poll(() => ends[0].closed, within).toHaveLength(1)
  expect([ends[0].received, ends[1].closed]).toEqual([['revoked'], []])
})

test('both sides learn that the relay has broken', async () => {
  const { ends, opened, sockets } = pair()
  await opened()
  sockets[0]?.terminate()
  await expect.poll(() => ends.map(({ closed }) => closed.length), within).toEqual([1, 1])
})

test('a member that ignores the offer of a relay is still reached by WebRTC', async () => {
  const { ends, sockets, findPath } = pair({ memberRelays: false })
  await expect.poll(() => sockets.length, within).toBe(1)
  findPath()
  ends[0].control.send('hello')
  await expect.poll(() => ends[1].received).toEqual(['hello'])
})
