import { expect, test } from 'vitest'
import { internalMethods, withoutUnusedMethods } from '../../scripts/shrink-worker.ts'

const WORKER = 'var Service = class { addLink() {} }; class Log { addLink() {} lastZxid() {} }; new Log().lastZxid();'

test('an internal method may be renamed, and one that the page calls may not', () => {
  expect(internalMethods(WORKER)).toEqual(['lastZxid'])
})

test.each([
  'store({ lastZxid: 1 })',
  'store({ lastZxid })',
  'record.lastZxid = 1',
  'use(message?.lastZxid)',
  'const { lastZxid } = message',
  'class Stored { lastZxid = 1 }',
  'call("lastZxid")',
  'call(`lastZxid`)',
])('a method keeps its name if data may have it too: %s', (code) => {
  expect(internalMethods(WORKER + code)).toEqual([])
})

test('the build fails if it cannot tell which methods the page calls', () => {
  expect(() => internalMethods('class Log {}')).toThrow('no class Service')
})

test('a method is removed only if neither the page, the platform nor a remaining method calls it', () => {
  const code = `${WORKER} /* → */ class A { toJSON() {} [key]() {} outer() { this.inner() } inner() {} }`
  const rest = withoutUnusedMethods(code, internalMethods(code))
  expect(rest.replace(/ +/g, ' ')).toBe(`${WORKER} /* → */ class A { toJSON() {} [key]() {} }`)
  expect(rest).toHaveLength(code.length)
})
