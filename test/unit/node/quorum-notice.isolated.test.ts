import { expect, test } from 'vitest'
import { QuorumNotice } from '../../../src/node/gateway/quorum-notice.ts'
import { ManualClock } from '../client/scripted-server.ts'

test('reports once that there is no quorum, and once that it is over, but does not report an election', async () => {
  const clock = new ManualClock()
  const reported: boolean[] = []
  const notice = new QuorumNotice(clock, (serving) => void reported.push(serving))
  notice.serving(false)
  await clock.advance(3000)
  notice.serving(true)
  await clock.advance(60_000)
  expect(reported).toEqual([])
  notice.serving(false)
  await clock.advance(5000)
  notice.serving(false)
  await clock.advance(60_000)
  expect(reported).toEqual([false])
  notice.serving(true)
  notice.serving(true)
  expect(reported).toEqual([false, true])
  notice.serving(false)
  await clock.advance(8000)
  expect(reported).toEqual([false, true, false])
  // The end of the gateway does not count as the return of the quorum.
  notice.end()
  expect(reported).toHaveLength(3)
  notice.serving(false)
  notice.end()
  expect(clock.timers).toBe(0)
})
