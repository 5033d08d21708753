import { expect, test } from 'vitest'
import { LinkProber } from '../../../src/replica/links/link-prober.ts'

/** A link without heartbeats. Its echoes take `path.delay` milliseconds. */
function probed(isLocal = false) {
  const path = { now: 0, delay: 250, probes: 0 }
  const reports: (number | null)[] = []
  let probedAt: number | null = null
  const link = {
    onecho: (): void => undefined,
    probe: () => {
      path.probes++
      probedAt = path.now
    },
  }
  const prober = new LinkProber(
    link,
    isLocal,
    () => path.now,
    (roundTrip) => reports.push(roundTrip),
  )
  const pass = (ms: number): void => {
    for (let left = ms; left > 0; left -= 250) {
      path.now += 250
      if (probedAt !== null && path.now >= probedAt + path.delay) {
        probedAt = null
        prober.received()
        link.onecho()
      }
      prober.ticked()
    }
  }
  return { path, reports, pass }
}

test('a link is reported as silent once, and as alive when it is heard again', () => {
  const { path, reports, pass } = probed()
  pass(10_000)
  expect(new Set(reports.splice(0))).toEqual(new Set([250]))
  path.delay = 20_000
  pass(3000)
  expect(reports).toEqual([null])
  pass(10_000)
  expect(reports).toEqual([null])
  path.delay = 250
  pass(1000)
  expect(reports.at(-1)).toBe(250)
})

test('neither a buffer that fills nor a pause of this worker is a silence', () => {
  const { path, reports, pass } = probed()
  pass(750)
  path.now += 4000
  for (; path.delay < 6000; path.delay += 1000) pass(2 * path.delay + 1000)
  expect(reports).not.toContain(null)
  expect(reports).toContain(5250)
})

test('a link within a browser is probed once', () => {
  const { path, reports, pass } = probed(true)
  pass(60_000)
  expect([path.probes, reports]).toEqual([1, [250]])
})
