import { expect, test } from 'vitest'
import { isPhone } from '../../../src/tab/page/lifecycle.ts'

test.each([
  [
    'Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/137.0.0.0 Mobile Safari/537.36',
    true,
  ],
  [
    'Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.0 Mobile/15E148 Safari/604.1',
    true,
  ],
  ['Mozilla/5.0 (Android 15; Mobile; rv:140.0) Gecko/140.0 Firefox/140.0', true],
  ['Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/137.0.0.0 Safari/537.36', false],
  ['Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0', false],
])('%s: a phone: %s', (userAgent, phone) => {
  expect(isPhone({ userAgent })).toBe(phone)
})

test('tablets count as phones, because they stop pages in the background, too', () => {
  const android =
    'Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/137.0.0.0 Safari/537.36'
  expect(isPhone({ userAgent: android, maxTouchPoints: 5 })).toBe(true)
  const macintosh =
    'Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.0 Safari/605.1.15'
  expect(isPhone({ userAgent: macintosh, maxTouchPoints: 0 })).toBe(false)
  // An iPad says the same, and only its touch screen tells.
  expect(isPhone({ userAgent: macintosh, maxTouchPoints: 5 })).toBe(true)
})
