import type { GossipChannel } from './gossip.ts'
import type { MemberSession } from './own-member.ts'
import { followCurrentRun } from './run.ts'

/**
 * Passes the committed tiles on to a page of this browser whose own replica is down, so that its
 * visitor sees the survivors paint. The relay lasts until the picture is complete, because the page
 * needs a while to catch up after its return.
 */
export function relayTiles(session: MemberSession, gossip: GossipChannel): void {
  let isRelaying = false
  gossip.listen((message) => {
    if (message.kind !== 'away' || message.replica === session.replica || isRelaying) return
    isRelaying = true
    void followCurrentRun(session, (run, { index, value, by }) => {
      gossip.say({ kind: 'tile', run, result: { index, value, by } })
    }).finally(() => {
      isRelaying = false
    })
  }, session.signal)
}
