import { afterEach, expect, test, vi } from 'vitest'
import { Keeper } from '../../../src/keeper/keeper.ts'

const backends = vi.hoisted((): unknown[] => [])

/** A backend whose ensemble has lost its quorum for good. */
vi.mock('../../../src/keeper/clients/proxy-client.ts', async () => {
  const { Standalone } = await import('../../fixtures/standalone.ts')
  const { pageClock } = await import('../../../src/tab/page/clock.ts')
  class ProxyClient {
    readonly clock = pageClock
    readonly connect = new Standalone().connect
    constructor() {
      backends.push(this)
    }
    async join(): Promise<void> {}
    async holdSession(): Promise<void> {}
    async close(): Promise<void> {}
    ensembleToFork = async (): Promise<string> => 'a'.repeat(32)
  }
  return { ProxyClient }
})

afterEach(() => vi.unstubAllGlobals())

test('two concurrent calls of recover create only one new ensemble', async () => {
  vi.stubGlobal('WebSocket', class {})
  const keeper = await Keeper.open({ ensemble: 'e', server: 'ws://example.org' })
  const both = await Promise.allSettled([keeper.recover({ force: true }), keeper.recover({ force: true })])
  expect(both).toMatchObject([{ status: 'fulfilled' }, { status: 'rejected', reason: { code: 'Closed' } }])
  expect(backends).toHaveLength(2)
  for (const one of both) if (one.status === 'fulfilled') await one.value.close()
})
