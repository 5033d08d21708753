import { afterEach, expect, test, vi } from 'vitest'
import { lazyWebRtc } from '../../../src/keeper/joining/lazy-webrtc.ts'

afterEach(() => {
  vi.doUnmock('../../../src/mesh/rtc-connection.ts')
  vi.resetModules()
})

/** Opens a connection, and notes the reason when it ends. */
function connect(open = lazyWebRtc(false)) {
  const ended: string[] = []
  const unexpected = (): never => expect.unreachable()
  const events = { onchannels: unexpected, onsignal: unexpected, onclose: (why: string) => void ended.push(why) }
  return { connection: open(true, [], events), ended }
}

// Node has no WebRTC, so a connection ends as soon as its code is here.
test('a connection starts once its lazy chunk has loaded, unless it was closed before', async () => {
  const closed = connect()
  const { ended } = connect()
  closed.connection.signal({ type: 'answer', sdp: '' })
  closed.connection.close()
  await expect.poll(() => ended).toEqual(['WebRTC is missing or turned off here'])
  expect(closed.ended).toEqual([])
})

test('if the lazy chunk fails to load, the connection ends with the advice to reload the page', async () => {
  vi.resetModules()
  vi.doMock('../../../src/mesh/rtc-connection.ts', () => Promise.reject(new Error('404')))
  const { ended } = connect((await import('../../../src/keeper/joining/lazy-webrtc.ts')).lazyWebRtc(false))
  await expect.poll(() => ended).toEqual([expect.stringMatching(/reload the page/)])
})
