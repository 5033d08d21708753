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
import { during, VirtualTime } from './virtual-time.ts'

const REQUEST: Message = { kind: 'request', nonce: 1, requests: [] }
const PROPOSAL: Message = { kind: 'proposal', nonce: 1, entries: [entry(1, 1)] }
const COMMIT: Message = { kind: 'commit', nonce: 1, zxid: makeZxid(1, 1) }
const EARLY_COMMIT: Message = { ...COMMIT, early: true }
const PING: Message = { kind: 'ping', nonce: 1, token: 1, committed: makeZxid(1, 1), wanted: false }
const INFORM: Message = { kind: 'inform', nonce: 1, entries: [entry(1, 1)] }

/** A leader's links to the followers 2 and 3, whose last Commit was `commit`, and to observer 4. */
function leaderAfter(commit: Message) {
  const time = new VirtualTime()
  const links = new PeerLinks(time.platform())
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
  /** What leaves in the whole turn of such a proposal. */
  const write = (...asking: number[]): string[] => {
    const first = propose(...asking)
    toFollowers(commit)
    links.flushBeforeWrite()
    links.flushDeferred()
    return [...first, ...sent.splice(0)]
  }
  return { time, links, sent, toFollowers, propose, write }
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

const TO_BOTH = ['3: proposal', '3: commit', '2: proposal, commit']
const TO_ASKING = ['3: proposal', '3: commit']

/** The same leader, after two writes of follower 3. The second one waits for follower 2. */
function leaderInPause() {
  const leader = leaderAfter(EARLY_COMMIT)
  expect([leader.write(3), leader.write(3)]).toEqual([TO_BOTH, TO_ASKING])
  return leader
}

test('a quiet follower gets the first write immediately, and then a batch every 20 ms', async () => {
  const { time, sent, write } = leaderInPause()
  await time.advance(19)
  expect([...sent, ...write(3)]).toEqual(TO_ASKING)
  await time.advance(1)
  expect(sent).toEqual(['2: proposal, commit, proposal, commit'])
  expect(write(3)).toEqual(TO_ASKING)
  await time.advance(40)
  expect(sent).toEqual(['2: proposal, commit'])
  expect(write(3)).toEqual(TO_BOTH)
})

test('a follower gets each write immediately for a second after its own request', async () => {
  const { time, write } = leaderAfter(EARLY_COMMIT)
  write(2)
  await time.advance(999)
  expect([write(3), write(3)]).toEqual([TO_BOTH, TO_BOTH])
  await time.advance(1)
  expect([write(3), write(3)]).toEqual([TO_BOTH, TO_ASKING])
})

test.each([
  ['the quiet follower asks', [2]],
  ['the leader writes', []],
  ['an observer asks', [4]],
])('what has accumulated leaves before the next write if %s', (_, asking) => {
  expect(leaderInPause().propose(...asking)).toContain('2: proposal, commit, proposal')
})

test('a ping does not wait for the end of a pause, because a sync may wait for its answer', () => {
  const { links, sent } = leaderInPause()
  links.send(2 as LinkId, PING)
  links.flushBeforeWrite()
  expect(sent).toEqual(['2: proposal, commit, ping'])
})

test('nothing waits for the end of a pause if the page is being closed', () => {
  const { links, sent } = leaderInPause()
  links.flushDeferred(false)
  expect(sent).toEqual(['2: proposal, commit'])
})

test('a quiet follower lacks the last writes of another one only until the pause ends', async () => {
  const { time, tabs } = await threeVoters()
  const [, quiet, asking] = tabs
  const client = asking.client()
  await during(time, client.create('/a'))
  await time.advance(2000)
  for (const data of ['1', '2', '3']) await client.setData('/a', data)
  expect(quiet.disk.last).toBeLessThan(asking.disk.last)
  await time.advance(20)
  expect(quiet.replica.peer.delivered).toBe(asking.disk.last)
})

test('a leader whose page is closed sends what has accumulated, although its successor is not ready', async () => {
  const { time, tabs } = await threeVoters({ browser: 'one' })
  const [leader, quiet, asking] = tabs
  const client = asking.client()
  await during(time, client.create('/a'))
  await time.advance(2000)
  for (const data of ['1', '2', '3']) await client.setData('/a', data)
  // Without this follower's Ack of the next write, the leader does not hand over.
  const { write } = MemoryTxnLog.prototype
  vi.spyOn(MemoryTxnLog.prototype, 'write').mockImplementation(function (this: MemoryTxnLog, ...given) {
    return this.recover().replica === asking.id ? new Promise(() => undefined) : write.apply(this, given)
  })
  onTestFinished(() => void vi.restoreAllMocks())
  void client.setData('/a', '4').catch(() => undefined)
  await time.advance(0)
  expect(quiet.disk.last).toBeLessThan(leader.disk.last)
  leader.replica.leave()
  await time.advance(0)
  expect(quiet.disk.last).toBe(leader.disk.last)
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
