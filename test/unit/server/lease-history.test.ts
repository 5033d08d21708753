import { expect, test } from 'vitest'
import { LeaseHistory } from '../../../src/server/log/lease-history.ts'

function stage() {
  let now = 0
  const history = new LeaseHistory(() => now)
  /** Uses the lease at this time, and returns what the server would report. */
  const use = (at: number, by: object, id = 'log'): number | undefined => {
    now = at
    history.used(id, by)
    return history.idleBefore(id, by)
  }
  return { history, use, ann: {}, bob: {} }
}

test("the pause lasts from another connection's last use to this one's first", () => {
  const { use, ann, bob } = stage()
  expect([use(50_000, ann), use(90_000, ann)]).toEqual([undefined, undefined])
  expect([use(115_000, bob), use(200_000, bob)]).toEqual([25_000, 25_000])
  expect(use(300_000, {}, 'another log')).toBeUndefined()
})

test('a former holder that resumes cancels the pause that its successor was told', () => {
  const { history, use, ann, bob } = stage()
  use(0, ann)
  expect(use(60_000, bob)).toBe(60_000)
  use(62_000, ann)
  expect(history.idleBefore('log', bob)).toBeUndefined()
  expect(use(65_000, bob)).toBe(3000)
})

test('the least recently used log is forgotten, and its pause is then unknown', () => {
  const { use, ann } = stage()
  use(0, ann, 'busy')
  for (let log = 1; log < 50_000; log++) use(0, {}, `log ${log}`)
  use(0, ann, 'busy')
  use(0, {}, 'one too many')
  expect([use(9000, {}, 'busy'), use(9000, {}, 'log 2'), use(9000, {}, 'log 1')]).toEqual([9000, 9000, undefined])
})
