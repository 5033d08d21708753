import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { witnessId } from '../../../src/base/witness-id.ts'
import { afterLongWait } from '../../../src/keeper/session-renewal.ts'
import { PageVote } from '../../../src/member/server-log/page-vote.ts'
import type { Step } from '../../../src/member/server-log/replicator.ts'
import type { VotingReplica } from '../../../src/member/server-log/server-vote.ts'
import { pageClock } from '../../../src/tab/page/clock.ts'

const ensemble = 'e'.repeat(32) as EnsembleId
const witness = witnessId(ensemble, 1)
const page = 7 as ReplicaId
const url = 'wss://signal.example.org/?token=secret'
const told: string[] = []
const stored = new Map<string, string>()
beforeEach(() => {
  told.length = 0
  stored.clear()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  vi.stubGlobal('localStorage', {
    getItem: (name: string) => stored.get(name) ?? null,
    setItem: (name: string, value: string) => stored.set(name, value),
  })
})
afterEach(() => {
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

const voteOf = (of: EnsembleId, keepers: readonly string[], keepVote = false): PageVote =>
  new PageVote(
    { keepers, greeting: false, status: [{ url, open: false, connecting: false, refused: null }] },
    { ensemble: of, browser: 'b' },
    { keepVote },
    {} as VotingReplica,
    ({ message }) => void told.push(message),
  )

const RECOVER = 'This page waits for replica 7. If it never comes back, `recover` continues without it.'

test('the notice of a page that waits for the vote at a server names that server, without its token', () => {
  voteOf(ensemble, []).noQuorum(`This page waits for replica ${witness}.`, witness)
  expect(told).toEqual([
    expect.stringMatching(
      /^The signaling server signal\.example\.org has the only vote, and this page cannot reach it/,
    ),
  ])
  expect(voteOf(ensemble, []).names([page, witness])).toEqual({
    [witness]: 'the signaling server signal.example.org',
  })
})

test('the notice names each step at which the page waits for the vote, once for each wait', () => {
  const pageVote = voteOf(ensemble, [url])
  pageVote.vote.reached({ name: 'connecting' }, 0)
  vi.advanceTimersByTime(5000)
  expect(told).toEqual([])
  pageVote.noQuorum('', witness)
  for (const name of ['held', 'connecting', 'held', 'full', 'failed', 'damaged'] as const)
    pageVote.vote.reached({ name }, 0)
  const causes = [
    /is connecting to it/,
    /another page writes/,
    /no more room/,
    /cannot write to its disk/,
    /damaged log/,
  ]
  expect(told.splice(0)).toEqual(causes.map((cause) => expect.stringMatching(cause)))
  pageVote.vote.reached(null, 0)
  pageVote.vote.reached({ name: 'held' }, 0)
  expect(told).toEqual([])
  pageVote.noQuorum('', witness)
  expect(told).toEqual([expect.stringContaining('another page writes')])
})

/** Reports this step on each tick of a replica that has no leader, for `ms` milliseconds. */
function look(
  { vote }: PageVote,
  name: Exclude<Step['name'], 'downloading'>,
  ms: number,
  voter: ReplicaId | null = witness,
): void {
  for (let passed = 0; passed < ms; passed += 250) {
    vote.reached({ name }, performance.now(), voter)
    vi.advanceTimersByTime(250)
  }
}

/** Starts the timer of a page that has no session. It adds `late` to `told`. */
function opening(pageVote: PageVote): () => void {
  const backend = {
    get expectsLeader() {
      return pageVote.expectsLeader
    },
  }
  return afterLongWait(pageClock, backend, () => told.push('late'))
}

test.each(['connecting', 'held', 'electing', 'done'] as const)(
  'a page that opens while its server is reachable emits no notice for 5 s, at the step %s',
  (name) => {
    const pageVote = voteOf(ensemble, [url])
    opening(pageVote)
    look(pageVote, name, 2500)
    // A replica without links reports this early.
    pageVote.noQuorum('', witness)
    look(pageVote, name, 2250)
    expect(told).toEqual([])
    look(pageVote, name, 500)
    expect(told).toEqual(['late', expect.stringContaining('has the only vote')])
  },
)

test('a page whose leader falls asleep before it has a session counts the 5 s from then', () => {
  const pageVote = voteOf(ensemble, [url])
  const cancel = opening(pageVote)
  look(pageVote, 'held', 1250)
  pageVote.vote.reached(null, performance.now(), witness)
  vi.advanceTimersByTime(2000)
  look(pageVote, 'held', 4750)
  expect(told).toEqual([])
  cancel()
  look(pageVote, 'held', 1000)
  expect(told).toEqual([])
})

test.each([
  ['unreachable', witness],
  ['full', witness],
  ['failed', witness],
  ['done', null],
] as const)('the notices of an opening page are not delayed at the step %s with the witness %s', (name, voter) => {
  const pageVote = voteOf(ensemble, name === 'unreachable' ? [] : [url])
  opening(pageVote)
  look(pageVote, name, 2500, voter)
  pageVote.noQuorum(RECOVER, voter ?? page)
  expect(told.splice(0)).toHaveLength(1)
  look(pageVote, name, 250, voter)
  expect(told).toEqual([])
  look(pageVote, name, 250, voter)
  expect(told).toEqual(['late'])
})

test('a delayed notice is emitted as soon as the server is unreachable', () => {
  const pageVote = voteOf(ensemble, [url])
  opening(pageVote)
  look(pageVote, 'held', 2500)
  pageVote.noQuorum('', witness)
  look(pageVote, 'held', 1000)
  look(pageVote, 'unreachable', 250)
  expect(told).toEqual([expect.stringContaining('cannot reach it'), 'late'])
})

test('a download is reported with its progress every two seconds', () => {
  const { vote } = voteOf(ensemble, [url])
  for (let now = 0; now <= 5000; now += 250) vote.reached({ name: 'downloading', bytes: now * 1000, total: 4e7 }, now)
  expect(told.map((message) => message.split(': ')[1])).toEqual(['2.0 of at most 40.0 MB.', '4.0 of at most 40.0 MB.'])
})

test('`recover` is advised only once the server is known to have no usable data', () => {
  const pageVote = voteOf(ensemble, [url])
  pageVote.vote.reached({ name: 'connecting' }, 0)
  pageVote.noQuorum(RECOVER, page)
  pageVote.vote.reached({ name: 'downloading', bytes: 0, total: 1 }, 0)
  expect(pageVote.late({ code: 'NoQuorum', message: 'too few voters' })).toMatchObject({ code: 'Starting' })
  expect(told.splice(0)).toEqual([expect.stringContaining('may have newer data')])
  pageVote.vote.reached({ name: 'done' }, 0)
  expect(told).toEqual([RECOVER])
})

test('the vote may move once a second device is expected, which all pages of the browser know; never with keepVote', () => {
  const other = 'f'.repeat(32) as EnsembleId
  const { vote } = voteOf(other, [url])
  expect(vote.mayMove()).toBe(false)
  vote.expectOthers()
  expect([vote.mayMove(), voteOf(other, [url], true).vote.mayMove()]).toEqual([true, false])
  expect([...stored.keys()]).toEqual([`tabkeeper:${other}:expects-others`])
  expect(voteOf(ensemble, [url]).vote.mayMove()).toBe(false)
  // Another page has noted it.
  stored.set(`tabkeeper:${ensemble}:expects-others`, '')
  expect(voteOf(ensemble, [url]).vote.mayMove()).toBe(true)
})

test('the loss of the vote is reported once', () => {
  const { vote } = voteOf(ensemble, [url])
  vote.lost()
  vote.lost()
  expect(told).toEqual([expect.stringMatching(/signal\.example\.org has lost its log.*recover/)])
})

test('a page is notified once when its server stops storing writes, with the reason, and when it resumes', () => {
  const { vote } = voteOf(ensemble, [url])
  for (const why of [null, 'full', 'full', null, 'failed'] as const) vote.refused(why)
  expect(told).toEqual([
    expect.stringMatching(/^The signaling server signal\.example\.org has no more room/),
    expect.stringMatching(/stores new data again/),
    expect.stringMatching(/cannot write to its disk/),
  ])
})

test('the wait for the vote ends when a server votes, is skipped if it cannot move, and times out once', async () => {
  const invited = 'd'.repeat(32) as EnsembleId
  /** Returns the milliseconds for which `moved` waits, if a server votes after `votesAfter`. */
  const waitOf = async (pageVote: PageVote, votesAfter = Number.POSITIVE_INFINITY): Promise<number> => {
    pageVote.vote.expectOthers()
    const began = performance.now()
    const waited = pageVote.moved(() => performance.now() - began >= votesAfter).then(() => performance.now() - began)
    await vi.runAllTimersAsync()
    return waited
  }
  expect(await waitOf(voteOf(invited, [url]), 700)).toBe(700)
  expect(await waitOf(voteOf(invited, []))).toBe(0)
  expect(await waitOf(voteOf(invited, [url], true))).toBe(0)
  const full = voteOf(invited, [url])
  full.vote.refused('full')
  expect(await waitOf(full)).toBe(0)
  const silent = voteOf(invited, [url])
  expect([await waitOf(silent), await waitOf(silent)]).toEqual([4000, 0])
})
