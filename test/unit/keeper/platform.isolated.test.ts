import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { checkPlatform } from '../../../src/keeper/platform.ts'

beforeEach(() => {
  vi.stubGlobal('document', {})
  for (const name of ['Worker', 'BroadcastChannel', 'MessageChannel']) vi.stubGlobal(name, class {})
  vi.stubGlobal('indexedDB', { databases: () => undefined })
  vi.stubGlobal('navigator', { locks: {} })
  vi.stubGlobal('RTCPeerConnection', undefined)
})
afterEach(() => vi.unstubAllGlobals())

test('tabs of one browser need no WebRTC', () => {
  expect(() => checkPlatform('member')).not.toThrow()
})

test('with signaling servers, no role needs WebRTC', () => {
  for (const role of ['member', 'client'] as const)
    for (const signaling of [['ws://127.0.0.1'], () => []])
      expect(() => checkPlatform(role, { signaling })).not.toThrow()
})

test.each([
  ['member', { signaling: { join: vi.fn(), send: vi.fn(), leave: vi.fn() } }],
  ['client', {}],
] as const)('a %s that can have neither route gets an error that names the remedy', (role, options) => {
  expect(() => checkPlatform(role, options)).toThrow(
    expect.objectContaining({
      code: 'Unsupported',
      path: 'signaling',
      message: expect.stringMatching(/no WebRTC.*signaling server/),
    }),
  )
  vi.stubGlobal('RTCPeerConnection', class {})
  expect(() => checkPlatform(role, options)).not.toThrow()
})

test('the error for a page without IndexedDB names Lockdown Mode', () => {
  vi.stubGlobal('indexedDB', undefined)
  expect(() => checkPlatform('member')).toThrow(/indexedDB.*Lockdown Mode/)
})

test.each([
  ['jsdom', 'Mozilla/5.0 (linux) AppleWebKit/537.36 (KHTML, like Gecko) jsdom/26.0.0'],
  ['happy-dom', 'Mozilla/5.0 (X11; Linux x64) AppleWebKit/537.36 (KHTML, like Gecko) HappyDOM/20.0.0'],
])('the error in %s names the test ensemble, and no browser', (_, userAgent) => {
  vi.stubGlobal('navigator', { userAgent })
  for (const role of ['member', 'client'] as const) {
    expect(() => checkPlatform(role)).toThrow(/simulated DOM.*tabkeeper\/testing/)
    expect(() => checkPlatform(role)).not.toThrow(/Chrome|WebRTC/)
  }
})

test('the error on a server names rendering and the host for Node, and no browser', () => {
  Reflect.deleteProperty(globalThis, 'document')
  vi.stubGlobal('navigator', undefined)
  expect(() => checkPlatform('member')).toThrow(/outside a browser.*server renders.*nodeHost/)
  expect(() => checkPlatform('member')).not.toThrow(/Chrome|Lockdown/)
})

test('the error in a worker does not blame WebRTC, which tabs do not need', () => {
  vi.stubGlobal('WorkerGlobalScope', class {})
  expect(() => checkPlatform('member')).toThrow(/In a worker.*tabkeeper\/service-worker.*workerHost/)
  expect(() => checkPlatform('member')).not.toThrow(/WebRTC/)
})
