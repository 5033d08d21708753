import { expect, test } from 'vitest'
import type { ToLanes } from '../../../src/base/link.ts'
import { rtcByteChannel } from '../../../src/transport/rtc-byte-channel.ts'
import { StripedChannel } from '../../../src/transport/striped-channel.ts'
import { fc } from '../../fixtures/fast-check.ts'

/** One end of a data channel. Its messages stay `inFlight` until the test delivers them. */
class End {
  readonly readyState = 'open'
  bufferedAmount = 0
  readonly inFlight: ArrayBuffer[] = []
  onmessage = (_: { readonly data: unknown }): void => undefined
  other: End = this
  /** The distinct buffers from which messages were sent. */
  readonly sources = new Set<ArrayBufferLike>()
  send(data: ArrayBuffer | Uint8Array): void {
    this.sources.add(ArrayBuffer.isView(data) ? data.buffer : data)
    this.inFlight.push(new Uint8Array(data).slice().buffer)
  }
  deliver(at = 0): void {
    for (const data of this.inFlight.splice(at % this.inFlight.length, 1)) this.other.onmessage({ data })
  }
}

function cable(): readonly [End, End] {
  const [a, b] = [new End(), new End()]
  a.other = b
  b.other = a
  return [a, b]
}

function link() {
  const [main, spare] = [cable(), cable()]
  const clock = { now: 0 }
  const side = (i: 0 | 1) => {
    const port = { onmessage: (_: object): void => undefined, postMessage: (_: ToLanes): void => undefined }
    const parts = { main: rtcByteChannel(main[i] as never), files: main[i], now: () => clock.now }
    const channel = new StripedChannel({ ...parts, spare: spare[i] as never, port: port as never })
    const received: Uint8Array[] = []
    channel.onframe = (frame) => received.push(frame)
    return { channel, plain: parts.main, port, received, sent: [] as Uint8Array[] }
  }
  return { main, spare, clock, sides: [side(0), side(1)] as const }
}

const texts = (frames: readonly Uint8Array[]): string[] => frames.map((frame) => Buffer.from(frame).toString('latin1'))

test('frames arrive as on one channel, however lanes reorder, stall, open and close', async () => {
  const step = fc.tuple(
    fc.constantFrom('send', 'send', 'open', 'close', 'main', 'lane', 'lane', 'flush'),
    fc.nat(16_383),
  )
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const { main, spare, clock, sides } = link()
    const lanes = new Map<number, readonly End[]>()
    const flush = (ends: readonly End[]): void => {
      while (ends.some(({ inFlight }) => inFlight.length > 0)) for (const end of ends) end.deliver()
    }
    for (const [what, n] of steps) {
      clock.now += n % 500
      const id = n % 3
      const ends = [...lanes.values(), spare].flat()
      if (what === 'send') {
        const frame = new Uint8Array(n % 50 === 0 ? 4 * (n + 1) : n + 1).map((_, i) => (i % 251) + clock.now)
        sides[n % 2]?.sent.push(frame)
        sides[n % 2]?.channel.send(frame)
      } else if (what === 'main') main[n % 2]?.deliver()
      else if (what === 'lane') ends[n % ends.length]?.deliver(n >> 3)
      else if (what === 'flush') flush(ends)
      else if (what === 'open' ? !lanes.has(id) : lanes.delete(id)) {
        if (what === 'open') lanes.set(id, cable())
        for (const [i, { port }] of sides.entries()) port.onmessage({ data: { id, channel: lanes.get(id)?.[i] } })
      }
    }
    flush([main, spare, ...lanes.values()].flat())
    expect(sides.map(({ received }) => texts(received))).toEqual(sides.toReversed().map(({ sent }) => texts(sent)))
    expect(sides.map(({ channel }) => channel.bufferedBytes)).toEqual([0, 0])
  })
  await fc.assert(property, { numRuns: 100 })
})

test('a chunk on a stalled lane is repeated on another', () => {
  const { clock, sides } = link()
  const [stalled, working] = [cable(), cable()]
  for (const [id, lane] of [stalled, working].entries())
    for (const [i, { port }] of sides.entries()) port.onmessage({ data: { id, channel: lane[i] } })
  sides[0].channel.send(new Uint8Array(8000))
  clock.now += 1000
  for (const end of [...working, ...working]) end.deliver()
  expect(sides[1].received.map(({ length }) => length)).toEqual([8000])
})

test('the memory for chunks depends on the bytes in flight, and not on the size of the file', () => {
  const { sides } = link()
  const lane = cable()
  for (const [i, { port }] of sides.entries()) port.onmessage({ data: { id: 0, channel: lane[i] } })
  for (let i = 0; i < 100; i++) {
    sides[0].channel.send(new Uint8Array(8000))
    for (const end of [...lane, ...lane]) end.deliver()
  }
  expect(sides[1].received).toHaveLength(100)
  expect(lane[0].sources.size).toBe(2)
})

// Chromium shows these kilobytes at 20 Mbit/s and 80 ms. `buffered` has one for each acknowledgement.
test.each([
  { path: 'a full link without loss', inFlight: 320, buffered: [66, 66, 66, 66, 66], isBacklogged: false },
  { path: '0.1 % loss', inFlight: 80, buffered: [49, 49, 49, 49, 49], isBacklogged: true },
  { path: 'bursts of loss', inFlight: 230, buffered: [114, 114, 0, 114, 114], isBacklogged: true },
  { path: 'a starved CPU', inFlight: 80, buffered: [48, 0, 64, 16, 48], isBacklogged: false },
  { path: 'one large frame', inFlight: 80, frame: 48, buffered: [48, 48, 48, 48, 48], isBacklogged: false },
])('with $path, a round reports isBacklogged: $isBacklogged', ({ inFlight, frame = 16, buffered, isBacklogged }) => {
  const { main, clock, sides } = link()
  const [{ channel, plain, port }] = sides
  plain.beginFlowControl?.()
  const reports: ToLanes[] = []
  port.postMessage = (report) => void reports.push(report)
  for (const [at, kilobytes] of buffered.entries()) {
    const taken = 32 * (at + 1)
    while (main[0].inFlight.length * frame < taken + inFlight) channel.send(new Uint8Array(1000 * frame))
    clock.now += 80
    main[0].bufferedAmount = 1000 * kilobytes
    main[0].onmessage({ data: String(1000 * taken) })
  }
  expect(reports).toMatchObject([{ isBacklogged }])
})

test.each([
  ['too short', 1, 7],
  ['too long', 1, 5000],
  ['never due', 20_000, 10],
])('chunks that are %s are passed on as an invalid frame', (_, count, bytes) => {
  const { spare, sides } = link()
  for (let i = 1; i <= count; i++) {
    const chunk = new DataView(new ArrayBuffer(bytes + 8))
    chunk.setFloat64(0, i)
    spare[1].onmessage({ data: chunk.buffer.slice(0, bytes) })
  }
  expect(sides[1].received[0]).toHaveLength(0)
})
