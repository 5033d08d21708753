import { expect, test } from 'vitest'
import { extendUptime, PROBE_MS, type Uptime } from '../../../src/base/uptime.ts'
import { isProbeDue, isRenewalDue, judgeWaking, mayEndStopped, type Probe } from '../../../src/lifecycle/stops.ts'

const TIMES_OUT_AT = 10_000

test.each<[string, Uptime, number, boolean]>([
  ['before the timeout', { since: 0, until: 9750 }, 9999, false],
  ['at the timeout', { since: 0, until: 10_000 }, 10_000, true],
  ['just after its own waking', { since: 60_000, until: 60_750 }, 60_750, false],
  ['a second after its own waking', { since: 60_000, until: 61_000 }, 61_000, true],
  ['with a tick from before its own sleep', { since: 0, until: 500 }, 60_000, false],
])('whether a tab probes %s', (_, own, now, isDue) => {
  expect(isProbeDue(TIMES_OUT_AT, own, now)).toBe(isDue)
})

test.each<[string, Partial<Probe>, boolean]>([
  ['is not answered', {}, true],
  ['is answered', { isSilent: false }, false],
  ['overlaps a renewal', { timesOutAtAfter: 20_000 }, false],
  ['overlaps the return of the user', { timesOutAtAfter: null }, false],
  ['outlasts the quorum', { isServing: false }, false],
])('whether a probe that %s ends the session', (_, differences, ends) => {
  const probe = { timesOutAt: TIMES_OUT_AT, timesOutAtAfter: TIMES_OUT_AT, isSilent: true, isServing: true }
  expect(mayEndStopped({ ...probe, ...differences })).toBe(ends)
})

test.each<[string, Uptime | null, number, ReturnType<typeof judgeWaking>]>([
  ['is shown before its timeout', null, 9999, 'inTime'],
  ['is shown after it', null, 10_000, 'tooLate'],
  ['gets the first tick after a long stop', { since: 30_000, until: 30_000 }, 30_000, 'tooLate'],
  ['gets an old tick after a block', { since: 0, until: 8000 }, 30_000, 'unknown'],
  ['gets the last tick after a block', { since: 0, until: 29_900 }, 30_000, 'inTime'],
])('a page that %s', (_, worker, now, waking) => {
  expect(judgeWaking(TIMES_OUT_AT, worker, now)).toBe(waking)
})

test('no page counts as in time if its worker could have missed a whole probe, even during a block', () => {
  for (let stoppedAt = 0; stoppedAt < 15_000; stoppedAt += 250)
    for (let wokenAt = Math.max(stoppedAt, TIMES_OUT_AT) + PROBE_MS; wokenAt < 20_000; wokenAt += 250) {
      let uptime: Uptime | null = null
      const queued: Uptime[] = []
      for (let at = 0; at <= 20_000; at += 250) {
        if (at > stoppedAt && at < wokenAt) continue
        uptime = extendUptime(uptime, at)
        queued.push(uptime)
      }
      const judged = queued.map((tick) => judgeWaking(TIMES_OUT_AT, tick, 20_000))
      expect(judged.find((one) => one !== 'unknown')).toBe('tooLate')
    }
})

test.each([2000, 10_000, 86_400_000])('a record for a timeout of %i ms ages by less than a probe takes', (timeout) => {
  expect(isRenewalDue(timeout, timeout, 0)).toBe(false)
  expect(isRenewalDue(timeout, timeout, PROBE_MS / 2)).toBe(true)
})
