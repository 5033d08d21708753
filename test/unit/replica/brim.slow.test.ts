import { expect, test } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { FullBrowser } from '../../simulation/space/browser.ts'
import { during } from './virtual-time.ts'

test.each([500_000, 1_000_000])('deleted data returns its space although only %i bytes are free', async (free) => {
  const browser = new FullBrowser(1, 60e6)
  const { time, quota } = browser
  await browser.connect()
  const client = browser.clients[0] as Client
  const paths = Array.from({ length: 20 }, (_, n) => `/n${n}`)
  for (const path of paths) await during(time, client.create(path, new Uint8Array(500_000)))
  quota.bytes -= quota.free - free
  await time.advance(5000)
  await during(time, Promise.all(paths.map((path) => client.delete(path))))
  await time.advance(15_000)
  expect(quota.free).toBeGreaterThan(10e6)
})
