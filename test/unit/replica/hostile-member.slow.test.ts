import { expect, test } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { EPOCH_MAX, makeZxid } from '../../../src/base/zxid.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { encodeMessage } from '../../../src/transport/codec.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import type { PeerLink } from '../../../src/transport/peer-link.ts'
import type { Message } from '../../../src/zab/messages.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'
import { anyMessage } from '../transport/messages.ts'
import { helloOf, nextLinkId, type Tab, threeVoters } from './tabs.ts'

/** A member that knows the secret and is hostile. It has never been a voter. */
const HOSTILE = 9 as ReplicaId

interface HostileLink {
  readonly bytes: ByteChannel
  readonly link: PeerLink
  /** Has the other side closed the link because of bad input? */
  readonly cutOff: () => boolean
}

async function ensemble() {
  const { time, tabs } = await threeVoters()
  return { time, tabs, clients: [tabs[1].client(), tabs[2].client()] as const }
}

/** Opens a link from the hostile member to `tab`, by the product's own handshake. */
async function connectHostile(tab: Tab): Promise<HostileLink> {
  const [bytes, far] = memoryLinkPair()
  let closed = false
  const [link, theirs] = await Promise.all([
    openPeerLink(bytes, helloOf(HOSTILE, 1), { linkId: nextLinkId() }),
    openPeerLink(far, helloOf(tab.id, tab.disk.incarnation), { linkId: nextLinkId() }),
  ])
  link.onmessages = () => undefined
  link.onclose = () => {
    closed = true
  }
  tab.replica.linkOpened(theirs)
  return { bytes, link, cutOff: () => closed }
}

let written = 0

/**
 * The other members work as before: the same leader in the same epoch, and a write through either
 * follower reaches all of them.
 */
async function unharmed({ time, tabs, clients }: Awaited<ReturnType<typeof ensemble>>): Promise<void> {
  for (const client of clients) {
    let path: string | null = null
    client.create(`/n${++written}`, 'x').then((made) => {
      path = made.path
    }, String)
    await time.until(() => path !== null)
  }
  await time.advance(500)
  const states = await Promise.all(tabs.map((tab) => tab.replica.inspect()))
  expect(states.map(({ role }) => role)).toEqual(['leading', 'following', 'following'])
  expect(states.map(({ voters }) => voters)).toEqual(Array(3).fill([1, 2, 3]))
  expect(new Set(states.map(({ server }) => server.digest)).size).toBe(1)
  expect(states.map(({ epoch }) => epoch)).toEqual(Array(3).fill({ accepted: 1, current: 1 }))
}

const bytesOf = (...all: number[]): Uint8Array => new Uint8Array(all)

const ACK_CUT_SHORT = encodeMessage({ kind: 'ack', nonce: 1, zxid: makeZxid(1, 1) }).subarray(0, -3)

test.each([
  ['a frame of no known form', bytesOf(0, 0, 0, 1, 99)],
  ['an empty frame', bytesOf()],
  ['the header of a message of 2 GiB', bytesOf(0x7f, 0xff, 0xff, 0xff, 15)],
  ['a message that is cut short', bytesOf(0, 0, 0, ACK_CUT_SHORT.length, ...ACK_CUT_SHORT)],
])('leader and follower close the link of a member that sends %s, and no other link is affected', async (_, bytes) => {
  const here = await ensemble()
  for (const tab of here.tabs.slice(0, 2)) {
    const hostile = await connectHostile(tab)
    hostile.bytes.send(bytes)
    await here.time.advance(300)
    expect(hostile.cutOff()).toBe(true)
    expect(tab.notices.join()).toMatch(/BadPeer/)
  }
  expect(here.tabs[2].notices).toEqual([])
  await unharmed(here)
})

const old = makeZxid(0, 1)
const forged = { zxid: makeZxid(7, 1), kind: 'txn', bytes: new Uint8Array(40) } as const
const leaderMessages = (nonce: number): Message[] => [
  { kind: 'leaderInfo', nonce, epoch: 0, leader: HOSTILE },
  { kind: 'sync', nonce, mode: 'trunc', from: old, voting: true, config: null, history: { lineage: [], last: old } },
  { kind: 'newLeader', nonce, epoch: 0, last: old },
  { kind: 'proposal', nonce, entries: [forged] },
  { kind: 'commit', nonce, zxid: forged.zxid },
  { kind: 'upToDate', nonce, committed: forged.zxid },
  { kind: 'inform', nonce, entries: [forged] },
  { kind: 'handOver', nonce },
  { kind: 'readmit', nonce },
  { kind: 'quarantine', nonce },
]

test('members ignore commands of an epoch that has ended or never existed, and of a member that does not lead', async () => {
  const here = await ensemble()
  for (const tab of here.tabs)
    for (const nonce of [0, 1, 2, 2 ** 40])
      for (const message of leaderMessages(nonce)) (await connectHostile(tab)).link.send([message])
  await here.time.advance(300)
  for (const tab of here.tabs)
    expect((await tab.replica.inspect()).marks['stale-session-nonce-dropped']).toBe(4 * leaderMessages(0).length)
  await unharmed(here)
})

test('a vote for itself with the highest epoch, and a promise of that epoch, use up no epochs and depose no leader', async () => {
  const here = await ensemble()
  const vote = { round: 2 ** 40, leader: HOSTILE, epoch: EPOCH_MAX, zxid: makeZxid(EPOCH_MAX, 1), established: true }
  for (const tab of here.tabs) {
    for (const state of ['looking', 'leading', 'following'] as const)
      (await connectHostile(tab)).link.send([{ kind: 'notification', state, ...vote, accepted: EPOCH_MAX, room: true }])
    const hello = { kind: 'followerInfo', nonce: 1, snapshotWanted: false, demoted: false, insists: true } as const
    ;(await connectHostile(tab)).link.send([{ ...hello, acceptedEpoch: EPOCH_MAX }])
  }
  await here.time.advance(300)
  expect((await here.tabs[0].replica.inspect()).marks['epoch-jump-refused']).toBe(1)
  await unharmed(here)
})

test('a hostile member may send any messages to any member, and changes nothing that the others agree on', async () => {
  // These messages are excluded because the protocol allows them: requests are executed, and a
  // follower that has promised a later epoch causes an election.
  const messages = anyMessage.filter(
    (message) =>
      message.kind !== 'request' &&
      message.kind !== 'regressed' &&
      !(message.kind === 'followerInfo' && message.acceptedEpoch > 1 && message.acceptedEpoch < 18),
  )
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(2), messages), { minLength: 20, maxLength: 60 }), async (all) => {
      const here = await ensemble()
      for (const [at, message] of all) (await connectHostile(here.tabs[at] as Tab)).link.send([message])
      await here.time.advance(300)
      await unharmed(here)
    }),
    { numRuns: 15, seed: 5 },
  )
})
