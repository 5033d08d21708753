import { expect, test } from 'vitest'
import type { LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import type { Message } from '../../../src/zab/messages.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'
import { ENSEMBLE, helloOf, Tab } from './tabs.ts'
import { VirtualTime } from './virtual-time.ts'

const LEADER = 1 as ReplicaId

test('a leader that sends an unreadable snapshot loses its learner, which has stored nothing of it', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 2)
  const [near, far] = memoryLinkPair()
  const [link, theirs] = await Promise.all([
    openPeerLink(near, helloOf(LEADER), { linkId: 1 as LinkId }),
    openPeerLink(far, helloOf(tab.id), { linkId: 2 as LinkId }),
  ])
  let cut = false
  link.onclose = () => {
    cut = true
  }
  const at = makeZxid(1, 3)
  const [config] = bootstrapEntries(ENSEMBLE, LEADER, [makeZxid(0, 1), makeZxid(0, 2)])
  link.onmessages = (messages) => {
    for (const message of messages) link.send(answerTo(message))
  }
  const answerTo = (message: Message): Message[] => {
    if (message.kind === 'notification')
      return [
        {
          kind: 'notification',
          state: 'leading',
          round: 1,
          leader: LEADER,
          epoch: 1,
          zxid: at,
          established: true,
          accepted: 1,
          room: true,
        },
      ]
    if (message.kind === 'followerInfo') return [{ kind: 'leaderInfo', nonce: message.nonce, epoch: 1, leader: LEADER }]
    if (message.kind !== 'ackEpoch') return []
    const { nonce } = message
    return [
      {
        kind: 'sync',
        nonce,
        mode: 'snap',
        from: at,
        voting: false,
        config: config ?? null,
        history: { lineage: [], last: at },
      },
      { kind: 'snapshotChunk', nonce, last: false, bytes: new Uint8Array([1, 2]) },
      { kind: 'snapshotChunk', nonce, last: true, bytes: new Uint8Array([3]) },
      { kind: 'newLeader', nonce, epoch: 1, last: at },
    ]
  }
  tab.replica.linkOpened(theirs)
  await time.advance(3000)
  expect(tab.notices.join()).toMatch(/BadPeer: the link to 1 was closed: a snapshot that cannot be read/)
  expect([cut, tab.ended]).toEqual([true, false])
  expect((await tab.replica.inspect()).role).toBe('looking')
  tab.reopen()
  await time.advance(100)
  expect(tab.ended).toBe(false)
})
