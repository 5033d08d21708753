import { expect, test } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import type { OpenConnection } from '../../../src/mesh/connection.ts'
import { DIALING } from '../../../src/mesh/dialing-limits.ts'
import { ThinClientAcceptor } from '../../../src/mesh/thin-client-acceptor.ts'
import { NO_ENSEMBLE, type Signal } from '../../../src/signaling/signal.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const self = 1 as ReplicaId

/** A channel that fires no event when this page closes its connection. */
const channel = (): RTCDataChannel =>
  Object.assign(new EventTarget(), { readyState: 'open', bufferedAmount: 0, close: () => undefined }) as never

/**
 * An acceptor, the signals that it sends, and its connections, which can only end here. `log`: what
 * happens to the clients and to their files.
 */
async function acceptor() {
  const log: string[] = []
  const channels: RTCDataChannel[] = []
  const said: Signal[] = []
  const ends: (() => void)[] = []
  const closed: number[] = []
  const steps: string[] = []
  const time = { now: 0 }
  let hear: (signal: Signal) => void = () => undefined
  const openConnection: OpenConnection = (_initiator, _servers, events) => {
    const n = ends.push(() => events.onclose('gone')) - 1
    const control = channel()
    channels.push(control)
    events.onchannels({ control, bulk: channel(), files: channel(), talk: channel() })
    return { signal: ({ type }) => void steps.push(type), close: () => void closed.push(n) }
  }
  const signaling = {
    join: async (_topic: string, onSignal: (signal: Signal) => void) => {
      hear = onSignal
    },
    send: (signal: Signal) => void said.push(signal),
    leave: () => undefined,
    prepare: async () => undefined,
  }
  const made = new ThinClientAcceptor(
    {
      topic: 't',
      ensemble,
      self,
      incarnation: 1,
      signaling,
      iceServers: () => [],
      openConnection,
      now: () => time.now,
      files: () => () => void log.push('files ended'),
    },
    (pipe) => {
      log.push('connected')
      pipe.onclose = () => log.push('closed')
    },
  )
  await made.join()
  made.roleChanged('votes')
  const seek = (from: number): string => {
    said.length = 0
    hear({ kind: 'seek', ensemble: NO_ENSEMBLE, from: from as ReplicaId, incarnation: 0 })
    return said.map(({ kind }) => kind).join()
  }
  const offer = async (from: number, more: Partial<{ attempt: number; ensemble: EnsembleId }> = {}) => {
    const data = { type: 'offer', sdp: '' } as const
    hear({ kind: 'signal', ensemble, from: from as ReplicaId, incarnation: 0, to: self, attempt: 1, data, ...more })
    await Promise.resolve()
  }
  return { made, said, seek, offer, ends, closed, steps, time, log, channels, hear: (signal: Signal) => hear(signal) }
}

test('the number of clients is limited, and a freed slot goes to another client', async () => {
  const { seek, offer, ends, said } = await acceptor()
  for (let client = 2; client < 2 + 2 * LIMITS.clientLinksMax; client++) await offer(client)
  expect(ends).toHaveLength(LIMITS.clientLinksMax)
  // Clients that came in vain got the answer `full`, and so does one that asks now.
  const vain = said.filter(({ kind }) => kind === 'full').map((signal) => 'to' in signal && signal.to)
  expect(vain).toEqual(Array.from({ length: LIMITS.clientLinksMax }, (_, i) => 2 + LIMITS.clientLinksMax + i))
  expect(seek(9999)).toBe('full')
  ends[0]?.()
  expect(seek(9999)).toBe('here')
  await offer(9999)
  expect(ends).toHaveLength(LIMITS.clientLinksMax + 1)
})

test('a client has one slot, however often it connects, and loses it if the connection does not open', async () => {
  const { made, offer, seek, ends, closed, time } = await acceptor()
  for (let attempt = 1; attempt <= 200; attempt++) await offer(2, { attempt })
  expect([ends.length, closed.length]).toEqual([200, 199])
  await offer(2, { attempt: 100 })
  expect(ends).toHaveLength(200)
  for (let client = 3; client < 2 + LIMITS.clientLinksMax; client++) await offer(client)
  expect(seek(9999)).toBe('full')
  time.now = DIALING.connectWithin + 1
  made.ticked()
  expect(seek(9999)).toBe('here')
})

test('if this page closes a connection, its client and its files end without an event of the channels', async () => {
  const { offer, channels, log } = await acceptor()
  await offer(2)
  channels[0]?.dispatchEvent(new Event('open'))
  expect(log).toEqual(['connected'])
  await offer(2, { attempt: 2 })
  expect(log).toEqual(['connected', 'closed', 'files ended'])
})

test('signals of members and those for another ensemble are ignored, and all signals while the replica has no role', async () => {
  const { made, offer, seek, ends, hear } = await acceptor()
  const head = { ensemble, from: 7 as ReplicaId, incarnation: 1 }
  hear({ ...head, kind: 'announce', stands: 'leads' })
  hear({ ...head, kind: 'here', to: self, call: true })
  hear({ ...head, kind: 'stepDown', to: self })
  hear({ ...head, kind: 'sessionEnded', session: '0'.repeat(16) })
  await offer(7, { ensemble: 'b'.repeat(32) as EnsembleId })
  expect(ends).toEqual([])
  made.roleChanged(null)
  await offer(7)
  expect([seek(7), ends.length]).toEqual(['', 0])
})

test('a member without a signaling server ignores the offer of a relayed connection', async () => {
  const { offer, hear, steps } = await acceptor()
  await offer(7)
  const data = { type: 'socket', sdp: '' } as const
  hear({ kind: 'signal', ensemble, from: 7 as ReplicaId, incarnation: 0, to: self, attempt: 1, data })
  expect(steps).toEqual(['offer'])
})
