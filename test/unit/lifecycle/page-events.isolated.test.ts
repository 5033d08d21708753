import { afterEach, expect, test, vi } from 'vitest'
import { onPageEvent, whenOnline } from '../../../src/lifecycle/page-events.ts'
import { stubPage } from './browser-events.ts'

afterEach(() => vi.unstubAllGlobals())

test.each([
  ['freeze', ['work', 'application', 'session']],
  ['pagehide', ['work', 'application', 'session']],
  ['resume', ['session', 'work', 'application']],
  ['pageshow', ['session', 'work', 'application']],
] as const)('%s reaches its subscribers in the stated order', (type, order) => {
  const { fire } = stubPage()
  const over = new AbortController()
  const { signal } = over
  const calls: string[] = []
  onPageEvent(type, () => calls.push('work'), { signal })
  const target = type.startsWith('page') ? globalThis : document
  target.addEventListener(type, () => calls.push('application'))
  onPageEvent(type, () => calls.push('session'), { rank: 'session', signal })
  fire(type)
  expect(calls.splice(0)).toEqual(order)
  over.abort()
  fire(type)
  expect(calls).toEqual(['application'])
})

test('`whenOnline` calls once, when the device is online', () => {
  const { fire } = stubPage()
  vi.stubGlobal('navigator', { onLine: false })
  const act = vi.fn()
  whenOnline(act)
  expect(act).not.toHaveBeenCalled()
  fire('online')
  fire('online')
  expect(act).toHaveBeenCalledOnce()
})
