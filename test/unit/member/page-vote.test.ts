import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { witnessId } from '../../../src/base/witness-id.ts'
import { PageVote } from '../../../src/member/server-log/page-vote.ts'
import type { VotingReplica } from '../../../src/member/server-log/server-vote.ts'

const ensemble = 'e'.repeat(32) as EnsembleId
const witness = witnessId(ensemble, 1)
const page = 7 as ReplicaId
const url = 'wss://signal.example.org/?token=secret'
const stored = new Map<string, string>()
beforeEach(() => {
  stored.clear()
  vi.stubGlobal('localStorage', {
    getItem: (name: string) => stored.get(name) ?? null,
    setItem: (name: string, value: string) => stored.set(name, value),
  })
})
afterEach(() => vi.unstubAllGlobals())

const told: string[] = []
const voteOf = (of: EnsembleId, keepers: readonly string[], keepVote = false): PageVote =>
  new PageVote(
    { keepers, status: [{ url, open: false, connecting: false, refused: null }] },
    { ensemble: of, browser: 'b' },
    { keepVote },
    {} as VotingReplica,
    ({ message }) => void told.push(message),
  )

test('a page that waits for the vote at a server is told so by the name of that, without its token', () => {
  const message = `This page waits for replica ${witness}.`
  expect(voteOf(ensemble, []).named('NoQuorum', message, witness)).toMatch(
    /^The signaling server signal\.example\.org has the only vote, and this page does not reach it/,
  )
  expect(voteOf(ensemble, [url]).named('NoQuorum', message, witness)).toContain('another page writes with it')
  expect(voteOf(ensemble, []).named('NoQuorum', message, page)).toBe(message)
  expect(voteOf(ensemble, []).named('BadPeer', message, witness)).toBe(message)
  expect(voteOf(ensemble, []).names([page, witness])).toEqual({
    [witness]: 'the signaling server signal.example.org',
  })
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

test('the loss of the vote is told once', () => {
  const { vote } = voteOf(ensemble, [url])
  vote.lost()
  vote.lost()
  expect(told).toEqual([expect.stringMatching(/signal\.example\.org has lost what it kept.*recover/)])
})

test('a page is told once why its server keeps nothing more, and when that is over', () => {
  const page = voteOf(ensemble, [url])
  const { vote } = page
  told.length = 0
  for (const why of [null, 'full', 'full', null, 'failed'] as const) vote.refused(why)
  expect(told).toEqual([
    expect.stringMatching(/^The signaling server signal\.example\.org has no more room/),
    expect.stringMatching(/keeps new data again/),
    expect.stringMatching(/cannot write to its disk/),
  ])
  expect(page.named('NoQuorum', '', witness)).toContain('has the only vote, and cannot write to its disk')
})
