import { expect, test } from 'vitest'
import { layOutLog, newestOf } from '../../demo/log-layout.ts'
import { type Candidate, hasThreeVoters, reasonForRole, reasonForWin } from '../../demo/reasons.ts'
import { Reports } from '../../demo/reports.ts'
import type { Status } from '../../demo/status.ts'

const letterOf = (replica: number): string => 'ABC'[replica - 1] ?? '?'

/** Returns the report of a member of an ensemble that replica 1 leads. */
const report = (replica: number, stored: string, changes: Partial<Status> = {}): Status => ({
  name: replica - 1,
  home: 'frame',
  ensemble: 'demo',
  replica,
  role: replica === 1 ? 'leading' : 'following',
  leader: 1,
  epoch: 1,
  stored,
  committed: stored,
  voters: [1, 2, 3],
  joint: false,
  links: [],
  ...changes,
})

function publish(reports: Reports, ...statuses: Status[]): (string | undefined)[] {
  for (const status of statuses) reports.add(status)
  reports.publish()
  return [1, 2].map((replica) => reports.of(replica)?.stored)
}

test('a follower is not shown ahead of its leader', () => {
  const reports = new Reports()
  expect(publish(reports, report(1, '1:227'), report(2, '1:99'))).toEqual(['1:227', '1:99'])
  expect(publish(reports, report(2, '1:240'))).toEqual(['1:227', '1:99'])
  expect(publish(reports, report(1, '1:241'))).toEqual(['1:241', '1:240'])
})

test('a report does not wait for a leader that it has lost, or that is gone', () => {
  const reports = new Reports()
  const looking = report(2, '1:9', { role: 'looking', leader: null })
  expect(publish(reports, report(1, '1:5'), looking)).toEqual(['1:5', '1:9'])
  reports.delete(1)
  expect(reports.latest).toEqual(looking)
  expect(publish(reports, report(2, '1:10'))).toEqual([undefined, '1:10'])
})

test('an entry is not shown as committed before a majority is shown to have stored it', () => {
  const reports = new Reports()
  publish(reports, report(1, '1:229'), report(2, '1:222'), report(3, '1:220'))
  expect(reports.of(1)).toMatchObject({ stored: '1:229', committed: '1:222' })
  publish(reports, report(3, '1:229'))
  expect([1, 2, 3].map((replica) => reports.of(replica)?.committed)).toEqual(['1:229', '1:222', '1:229'])
})

test('a voter without a report, such as a server, may have stored any entry', () => {
  const reports = new Reports()
  publish(reports, report(1, '1:229'), report(2, '1:222'))
  expect(reports.of(1)?.committed).toBe('1:229')
  publish(reports, report(1, '1:230', { voters: [9] }))
  expect(reports.of(1)?.committed).toBe('1:230')
})

test('logs share their columns, and show which entries are committed, stored and missing', () => {
  const log = { stored: '2:11', committed: '2:9' }
  const newest = newestOf([{ stored: '1:500', committed: '1:500' }, log, { stored: '2:12', committed: '2:9' }])
  expect(layOutLog(log, newest, 4)).toEqual({
    cells: [
      { zxid: '2:9', state: 'committed' },
      { zxid: '2:10', state: 'stored' },
      { zxid: '2:11', state: 'stored' },
      { zxid: '2:12', state: 'missing' },
    ],
    gap: '',
  })
})

test.each([
  ['2:8', '2:12', ['2:7', '2:8'], '4 entries behind'],
  ['1:90', '2:12', ['1:89', '1:90'], 'lacks 2:1 to 2:12'],
  ['2:2', '2:2', ['2:1', '2:2'], ''],
  ['1:90', '0:0', ['1:87', '1:88', '1:89', '1:90'], ''],
])(
  'a log that ends at %s, while the newest ends at %s, shows only entries that exist',
  (stored, newest, zxids, gap) => {
    const cells = zxids.map((zxid) => ({ zxid, state: 'committed' }))
    expect(layOutLog({ stored, committed: stored }, newest, 4)).toEqual({ cells, gap })
  },
)

test('an election is explained by what decided it, and only if the ballots support that', () => {
  const ballot = (replica: number, stored: string, epoch = 1): Candidate => ({
    replica,
    epoch,
    stored,
    committed: stored,
  })
  const explain = (winner: number, ...candidates: Candidate[]): string => reasonForWin(winner, candidates, letterOf)
  expect(explain(2, ballot(2, '1:100'), ballot(3, '1:99'))).toBe('Its log was newer: 1:100 against C’s 1:99.')
  expect(explain(3, ballot(2, '1:9'), ballot(3, '1:9'))).toBe(
    'Its log and B’s both ended at 1:9, so the higher id won.',
  )
  expect(explain(2, ballot(2, '1:8', 2), ballot(3, '1:9'))).toBe('It had reached epoch 2, and C only epoch 1.')
  expect(explain(3, ballot(2, '1:100'), ballot(3, '1:99'))).toBe('')
  expect(explain(2, ballot(2, '1:100'))).toBe('')
})

test('three voters count only once each of them has reported the end of the change', () => {
  const others = [report(1, '1:9'), report(2, '1:9')]
  expect(hasThreeVoters([...others, report(3, '1:9')])).toBe(true)
  expect(hasThreeVoters(others)).toBe(false)
  expect(hasThreeVoters([...others, report(3, '1:8', { joint: true })])).toBe(false)
  expect(hasThreeVoters([...others, report(3, '1:7', { voters: [3] })])).toBe(false)
  expect(hasThreeVoters([...others, report(4, '1:9', { role: 'observing' })])).toBe(false)
})

test.each([
  [[1], 2, 1, 'No vote: two voters are no safer than one'],
  [[1], 3, 1, 'Gets a vote once it has kept up for a moment'],
  [[1], 4, 2, 'No vote: of two browsers, only one votes'],
  [[9], 4, 2, 'No vote: the only voter is not a tab'],
  [[1, 2, 3], 4, 1, 'No vote: 3 voters are enough'],
])('an observer explains its role: voters %j, %i members, %i browsers', (voters, members, browsers, reason) => {
  expect(reasonForRole(report(4, '1:1', { role: 'observing', voters }), { members, browsers, letterOf })).toBe(reason)
})
