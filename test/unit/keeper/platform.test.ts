import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { checkPlatform } from '../../../src/keeper/page/platform.ts'

beforeEach(() => {
  for (const name of ['Worker', 'SharedWorker', 'BroadcastChannel', 'MessageChannel']) vi.stubGlobal(name, class {})
  vi.stubGlobal('indexedDB', { databases: () => undefined })
  vi.stubGlobal('navigator', { locks: {} })
  vi.stubGlobal('RTCPeerConnection', undefined)
})
afterEach(() => vi.unstubAllGlobals())

test('tabs of one browser need no WebRTC', () => {
  expect(() => checkPlatform('member', false)).not.toThrow()
})

test('tabs with neither a SharedWorker nor WebRTC are refused: they could not find each other', () => {
  vi.stubGlobal('SharedWorker', undefined)
  // As in a browser that has no such name at all.
  Reflect.deleteProperty(globalThis, 'SharedWorker')
  expect(() => checkPlatform('member', false)).toThrow(/SharedWorker or WebRTC/)
})

test('a page that must reach other browsers gets an error without WebRTC, which names what still works', () => {
  expect(() => checkPlatform('member', true)).toThrow(
    expect.objectContaining({
      code: 'Unsupported',
      path: 'signaling',
      message: expect.stringMatching(/no WebRTC.*Without `signaling`/),
    }),
  )
  vi.stubGlobal('RTCPeerConnection', class {})
  expect(() => checkPlatform('member', true)).not.toThrow()
})

test('a page without a replica needs WebRTC in any case', () => {
  expect(() => checkPlatform('client', false)).toThrow(/RTCPeerConnection/)
})
