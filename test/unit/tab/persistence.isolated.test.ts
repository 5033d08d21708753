import { afterEach, expect, test, vi } from 'vitest'
import { keepStorage } from '../../../src/tab/page/persistence.ts'

afterEach(() => vi.unstubAllGlobals())

/** `permission`: its state in the browser; null: the browser does not know this permission. */
function browser(permission: PermissionState | null, more: object = {}) {
  const asked: string[] = []
  vi.stubGlobal('navigator', {
    storage: {
      persisted: async () => false,
      persist: async () => {
        asked.push('persist')
        return true
      },
    },
    permissions: {
      query: async () => {
        if (permission === null) throw new TypeError('no such permission')
        return { state: permission }
      },
    },
    ...more,
  })
  return asked
}

test.each([
  ['Chromium, which decides by itself', 'prompt', { userAgentData: {} }, ['persist']],
  ['Safari, which decides by itself', null, {}, ['persist']],
  ['Firefox, where the user has agreed before', 'granted', {}, ['persist']],
  ['Firefox, which would ask the user', 'prompt', {}, []],
] as const)('%s', async (_, permission, more, expected) => {
  const asked = browser(permission, more)
  expect(await keepStorage(false)).toBe(expected.length > 0)
  expect(asked).toEqual(expected)
})

test('the browser may prompt the user if the application asks for that', async () => {
  const asked = browser('prompt')
  expect(await keepStorage(true)).toBe(true)
  expect(asked).toEqual(['persist'])
})

test('a browser without this API causes no error', async () => {
  vi.stubGlobal('navigator', {})
  expect(await keepStorage(true)).toBe(false)
})
