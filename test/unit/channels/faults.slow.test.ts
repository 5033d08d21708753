import { describe, expect, it } from 'vitest'
import { fc } from '../../fixtures/fast-check.ts'
import { type Heard, type Tab, World } from './world.ts'

type Step =
  | { readonly kind: 'post' | 'one' | 'share'; readonly by: number; readonly size: number }
  | { readonly kind: 'cut' | 'link' | 'lose' | 'heal'; readonly a: number; readonly b: number }
  | { readonly kind: 'wait'; readonly ms: number }

const TABS = 4
const tab = fc.nat(TABS - 1)
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom('post' as const, 'one' as const, 'share' as const),
      by: tab,
      size: fc.constantFrom(1, 1, 20_000),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('wait' as const), ms: fc.constantFrom(1, 5, 100, 400) }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constantFrom('cut' as const, 'link' as const, 'lose' as const, 'heal' as const),
      a: tab,
      b: tab,
    }),
  },
)

/**
 * From each `join` to the next `leave` of a page, its messages must have come without a gap, and
 * none twice. `last`: how many it has sent, which the last ones must reach.
 */
function checkHeard(heard: readonly Heard[], from: bigint, last: number): void {
  let next: number | null = null
  let isHere = false
  for (const { kind, page, data } of heard) {
    if (page !== from) continue
    if (kind === 'join') {
      expect(isHere).toBe(false)
      isHere = true
      next = null
    } else if (kind === 'leave') {
      expect(isHere).toBe(true)
      isHere = false
    } else {
      expect(isHere).toBe(true)
      const { number } = data as { readonly number: number }
      if (next !== null) expect(number).toBe(next)
      next = number + 1
    }
  }
  expect(isHere).toBe(true)
  if (next !== null) expect(next).toBe(last + 1)
}

describe('routes that change and lose messages', () => {
  it('never hide a gap, repeat a message or lose a page permanently', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 5, maxLength: 40 }), async (steps) => {
        const world = new World()
        world.latency = 3
        const tabs = world.tabs(TABS)
        world.mesh(tabs)
        const channels = tabs.map(({ page }) => page.channel<unknown, number>())
        const sent = tabs.map(() => 0)
        const shared = tabs.map(() => undefined as number | undefined)
        await world.time.advance(1000)
        const post = (by: number, size: number): void =>
          channels[by]?.postMessage({ number: ++(sent as number[])[by]!, fill: 'x'.repeat(size) })
        for (const one of steps) {
          if (one.kind === 'wait') await world.time.advance(one.ms)
          else if (one.kind === 'post') post(one.by, one.size)
          else if (one.kind === 'one') post(one.by, 1)
          else if (one.kind === 'share') {
            shared[one.by] = one.size + (shared[one.by] ?? 0)
            channels[one.by]?.share(shared[one.by] as number)
          } else if ('a' in one && one.a !== one.b) {
            const [a, b] = [tabs[one.a] as Tab, tabs[one.b] as Tab]
            if (one.kind === 'cut') world.cut(a, b)
            else if (one.kind === 'link') {
              if (!a.links.has(b)) world.link(a, b)
            } else world.lose(a, b, one.kind === 'lose')
          }
        }
        for (const [at, a] of tabs.entries())
          for (const b of tabs.slice(at + 1)) {
            if (a.links.has(b)) world.lose(a, b, false)
            else world.link(a, b)
          }
        // Announcements that were lost on a link that lives on come with the next ones.
        await world.time.advance(5000)
        for (const by of tabs.keys()) post(by, 1)
        await world.time.advance(5000)
        for (const [at, { heard, others }] of channels.entries())
          for (const by of tabs.keys()) {
            if (by === at) continue
            checkHeard(heard, BigInt(by + 101), sent[by] as number)
            expect(others.find(({ page }) => page === BigInt(by + 101))?.data).toBe(shared[by])
          }
      }),
      { numRuns: 60 },
    )
  })
})
