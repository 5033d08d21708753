import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { chooseIceServers, IceSource } from '../../../src/mesh/ice-source.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())
const failed = vi.fn<(why: string) => void>()
const server = (url: string) => [{ urls: [url], ...(url.startsWith('turn') && { username: 'u', credential: 'c' }) }]

it('returns a static list unchanged', () => {
  expect(new IceSource(server('stun:a'), failed).servers()).toEqual(server('stun:a'))
})

it('calls a function, calls it again after a minute, and returns the last result when it throws', async () => {
  let asked = 0
  const source = new IceSource(async () => {
    asked += 1
    if (asked === 2) throw new Error('out of order')
    return server(`turn:${asked}`)
  }, failed)
  const both = [source.servers(), source.servers()]
  expect(await Promise.all(both)).toEqual([server('turn:1'), server('turn:1')])
  expect([source.servers(), asked]).toEqual([server('turn:1'), 1])
  vi.advanceTimersByTime(60_000)
  expect(await source.servers()).toEqual(server('turn:1'))
  expect([asked, failed.mock.calls]).toEqual([2, [['The function iceServers failed: Error: out of order']]])
  vi.advanceTimersByTime(60_000)
  // The connection waits for the new answer: the credentials of the old one may have expired.
  expect(await source.servers()).toEqual(server('turn:3'))
})

it('waits for an answer, 5 s at most', async () => {
  let answer: (servers: RTCIceServer[]) => void = () => undefined
  const source = new IceSource(() => new Promise((resolve) => (answer = resolve)), failed)
  const first = source.servers()
  await vi.advanceTimersByTimeAsync(5000)
  expect(await first).toEqual([])
  expect(failed).toHaveBeenLastCalledWith('The function iceServers has not answered for 5 s.')
  expect(source.servers()).toEqual([])
  answer(server('turn:late'))
  await vi.advanceTimersByTimeAsync(1)
  expect(source.servers()).toEqual(server('turn:late'))
})

it('calls the function again soon after a failure, because many pages need TURN', async () => {
  let asked = 0
  const source = new IceSource(async () => {
    asked += 1
    if (asked === 1) throw new Error('offline')
    return server('turn:a')
  }, failed)
  expect(await source.servers()).toEqual([])
  vi.advanceTimersByTime(4000)
  expect([await source.servers(), asked]).toEqual([[], 1])
  vi.advanceTimersByTime(1000)
  expect(await source.servers()).toEqual(server('turn:a'))
  vi.advanceTimersByTime(59_000)
  expect([await source.servers(), asked]).toEqual([server('turn:a'), 2])
})

it('the option wins over announced servers, and its function may return `{ iceServers }`', async () => {
  const [own, announced] = [server('stun:127.0.0.1:1'), server('stun:127.0.0.1:2')]
  const chosen = [undefined, [], () => ({ iceServers: own })].map((option) =>
    chooseIceServers(option, { iceServers: () => announced }, expect.unreachable)(),
  )
  expect(await Promise.all(chosen)).toEqual([announced, [], own])
})

it('leaves out what WebRTC would refuse, and names it once, without its password', async () => {
  const report = vi.fn()
  const source = new IceSource(() => [{ urls: ['stun:a?transport=udp', 'turn:ann:hunter2@b:0', 'turn:c'] }], report)
  await source.servers()
  vi.advanceTimersByTime(60_000)
  expect(await source.servers()).toEqual(server('stun:a'))
  expect(report.mock.calls.flat()).toEqual([
    expect.stringMatching(/^"turn:b:0"/),
    expect.stringMatching(/^"turn:c".*credential/),
  ])
})
