import { expect, test, vi } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { MemberConnections } from '../../../src/member/links/member-connections.ts'
import { type ConnectionEvents, FAILED, type OpenConnection } from '../../../src/mesh/connection.ts'
import type { WorkerEnds } from '../../../src/mesh/transfer-channels.ts'
import type { Negotiation } from '../../../src/signaling/signal.ts'

const bob = 2 as ReplicaId

function stage({ links = true, webRtc = true } = {}) {
  const servers = { links, linkSockets: () => [], roundTrip: 0, check: () => undefined }
  let attempts = 0
  let now = 0
  const made: { readonly events: ConnectionEvents; readonly close: ReturnType<typeof vi.fn> }[] = []
  const openConnection: OpenConnection = (_initiator, _servers, events) => {
    const close = vi.fn()
    made.push({ events, close })
    return { signal: () => undefined, close }
  }
  const connections = new MemberConnections(
    { servers, now: () => now, report: expect.unreachable },
    webRtc ? openConnection : null,
  )
  const attempt = (initiator: boolean) => {
    const signals: Negotiation[] = []
    const closed: [string, boolean | undefined][] = []
    let ends: WorkerEnds | undefined
    const events: ConnectionEvents<WorkerEnds> = {
      onchannels: (given) => {
        ends = given
      },
      onsignal: (step) => signals.push(step),
      onclose: (reason, again) => closed.push([reason, again]),
    }
    const before = made.length
    const number = ++attempts
    const connection = connections.open(initiator, [], events, { peer: bob, attempt: number })
    return { connection, number, signals, closed, isWebRtc: () => made.length > before, ends: () => ends }
  }
  const pass = (ms: number, dialBeside: () => void = () => expect.unreachable('no fallback is due')): void => {
    now += ms
    connections.ticked(dialBeside)
  }
  return { connections, attempt, made, pass, servers }
}
const answer = { type: 'answer', sdp: '' } as const

test('where WebRTC finds no path, the next attempt goes through a server, without a notice', () => {
  const { connections, attempt, made, pass } = stage()
  const first = attempt(true)
  first.connection.signal(answer)
  const dialBeside = vi.fn()
  pass(9999, dialBeside)
  expect([first.isWebRtc(), first.closed, dialBeside.mock.calls]).toEqual([true, [], [[bob]]])
  pass(1)
  pass(1)
  expect(first.closed).toEqual([['no path was found in time', true]])
  expect(made[0]?.close).toHaveBeenCalledTimes(1)
  const second = attempt(true)
  expect([second.isWebRtc(), second.ends()?.control]).toEqual([false, expect.any(MessagePort)])
  // Once that was open, it is the first choice.
  connections.opened(bob, second.number)
  second.connection.close()
  const third = attempt(true)
  expect(third.isWebRtc()).toBe(false)
  third.connection.close()
})

test('a member that needs the server waits for it to return, but not forever', async () => {
  const { attempt, pass, servers } = stage()
  const asking = attempt(true)
  asking.connection.signal({ type: 'socket', sdp: '' })
  pass(250)
  servers.links = false
  const early = attempt(true)
  await expect.poll(() => early.closed).toEqual([['the signaling server is away', true]])
  pass(30_000)
  expect(attempt(true).isWebRtc()).toBe(true)
})

test('an attempt does not time out if the other page has not answered yet, or if it is connected', () => {
  const { connections, attempt, pass } = stage()
  const silent = attempt(true)
  const dialBeside = vi.fn()
  pass(3000, dialBeside)
  pass(12_000, dialBeside)
  expect([silent.closed, dialBeside.mock.calls]).toEqual([[], [[bob]]])
  silent.connection.close()
  const open = attempt(true)
  open.connection.signal(answer)
  connections.opened(bob, open.number)
  pass(15_000)
  expect(open.closed).toEqual([])
})

test('if the server does not help either, WebRTC is tried again, and then its failure is reported', async () => {
  const { attempt, made, pass } = stage()
  const fail = () => {
    const one = attempt(true)
    one.connection.signal(answer)
    made.at(-1)?.events.onclose(FAILED)
    return one.closed
  }
  expect(fail()).toEqual([[FAILED, true]])
  // There is no socket, so this attempt fails at once.
  const byServer = attempt(true)
  await expect.poll(() => byServer.closed).toEqual([[expect.stringContaining('no signaling server'), true]])
  expect(fail()).toEqual([[FAILED, false]])
  expect(fail()).toEqual([[FAILED, true]])
  const again = attempt(true)
  await expect.poll(() => again.closed).toHaveLength(1)
  // Now there is no other way left, so it has as much time as the mesh gives it.
  const late = attempt(true)
  late.connection.signal(answer)
  pass(1000, vi.fn())
  pass(14_000)
  expect([late.isWebRtc(), late.closed]).toEqual([true, []])
  late.connection.close()
  expect(fail()).toEqual([[FAILED, true]])
})

test('a process without WebRTC asks the other side to come through a server', async () => {
  const asked = stage({ webRtc: false }).attempt(false)
  asked.connection.signal({ type: 'offer', sdp: '' })
  await expect.poll(() => asked.signals).toEqual([{ type: 'socket', sdp: '' }])
  await expect.poll(() => asked.closed).toEqual([[expect.any(String), true]])

  const { attempt } = stage()
  const asking = attempt(true)
  asking.connection.signal({ type: 'socket', sdp: '' })
  expect(asking.closed).toEqual([[expect.any(String), true]])
  const next = attempt(true)
  expect(next.isWebRtc()).toBe(false)
  next.connection.close()
})

test('without a relaying server, a failure is reported immediately, and timeouts are left to the mesh', async () => {
  const { attempt, made, pass } = stage({ links: false })
  const one = attempt(true)
  one.connection.signal(answer)
  pass(15_000)
  expect(one.closed).toEqual([])
  made[0]?.events.onclose(FAILED)
  expect(one.closed).toEqual([[FAILED, false]])
  expect(attempt(true).isWebRtc()).toBe(true)
  const none = stage({ links: false, webRtc: false })
  const [first, second] = [none.attempt(true), none.attempt(true)]
  const why = expect.stringContaining('no signaling server here carries links')
  await expect.poll(() => [first.closed, second.closed]).toEqual([[[why, false]], [[why, true]]])
})
