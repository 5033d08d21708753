import { expect, onTestFinished, test, vi } from 'vitest'
import type { LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { localLink } from '../../../src/replica/links/local-link.ts'
import { PeerLinks } from '../../../src/replica/peer-links.ts'
import { aboutOf } from '../../../src/transport/hello.ts'
import type { Message } from '../../../src/zab/messages.ts'
import { entry } from '../../conformance/txn-log.contract.ts'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { helloOf, threeVoters } from './tabs.ts'
import { during } from './virtual-time.ts'

const REQUEST: Message = { kind: 'request', nonce: 1, requests: [] }
const PROPOSAL: Message = { kind: 'proposal', nonce: 1, entries: [entry(1, 1)] }
const COMMIT: Message = { kind: 'commit', nonce: 1, zxid: makeZxid(1, 1) }
const EARLY_COMMIT: Message = { ...COMMIT, early: true }
const INFORM: Message = { kind: 'inform', nonce: 1, entries: [entry(1, 1)] }

/** A leader's links to the followers 2 and 3, whose last Commit was `commit`, and to observer 4. */
function leaderAfter(commit: Message) {
  const links = new PeerLinks()
  const sent: string[] = []
  const end = (id: number) => ({ id: id as ReplicaId, about: aboutOf(helloOf(id as ReplicaId)) })
  for (const id of [2, 3, 4]) {
    const [link] = localLink(end(1), end(id), [id as LinkId, 1 as LinkId])
    link.send = (messages) => void sent.push(`${id}: ${messages.map(({ kind }) => kind).join(', ')}`)
    links.add(link, () => undefined)
  }
  const toFollowers = (message: Message): void => {
    for (const id of [2, 3]) links.send(id as LinkId, message)
  }
  toFollowers(commit)
  links.flush()
  /** What leaves before the write of a proposal for the requests of these peers. */
  const propose = (...asking: number[]): string[] => {
    sent.length = 0
    for (const link of links.all()) if (asking.includes(link.peer)) link.onmessages?.([REQUEST])
    toFollowers(PROPOSAL)
    links.flushBeforeWrite()
    return sent.splice(0)
  }
  return { links, sent, toFollowers, propose }
}

test('a follower that did not ask gets the proposal after the write, with its early Commit', () => {
  const { links, sent, toFollowers, propose } = leaderAfter(EARLY_COMMIT)
  links.send(4 as LinkId, INFORM)
  expect(propose(3)).toEqual(['3: proposal', '4: inform'])
  toFollowers(EARLY_COMMIT)
  links.flushBeforeWrite()
  expect(sent).toEqual(['3: commit', '2: proposal, commit'])
  expect(propose()).toEqual(['2: proposal', '3: proposal'])
})

test.each([
  ["the requests are the leader's own", EARLY_COMMIT, []],
  ['an observer has asked', EARLY_COMMIT, [4]],
  ['both have asked', EARLY_COMMIT, [2, 3]],
  ['the one that has asked is no quorum with the leader', COMMIT, [3]],
])('all followers get the proposal before the write if %s', (_, commit, asking) => {
  expect(leaderAfter(commit).propose(...asking)).toEqual(['2: proposal', '3: proposal'])
})

test('a write through a follower reaches the third disk immediately, although the two others hang', async () => {
  const { time, tabs } = await threeVoters()
  const [leader, other, asking] = tabs
  const client = asking.client()
  await during(time, client.create('/a'))
  await time.advance(300)
  const before = other.disk.last
  const { write } = MemoryTxnLog.prototype
  vi.spyOn(MemoryTxnLog.prototype, 'write').mockImplementation(function (this: MemoryTxnLog, ...given) {
    return this.recover().replica === other.id ? write.apply(this, given) : new Promise(() => undefined)
  })
  onTestFinished(() => void vi.restoreAllMocks())
  void client.create('/b').catch(() => undefined)
  await time.advance(1)
  expect([leader.disk.last, other.disk.last]).toEqual([before, before + 1])
})
