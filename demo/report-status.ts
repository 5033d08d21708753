import { KeeperError } from '../src/index.ts'
import type { GossipChannel } from './gossip.ts'
import type { MemberSession } from './own-member.ts'
import type { Home, Status } from './status.ts'
import { compareZxids, inDecimal } from './zxid.ts'

/** The channel on which each member shares its status with other browsers. */
export const STATUSES = 'statuses'

/** Milliseconds between two reports while the status changes, and while it does not. */
const BUSY_INTERVAL = 120
const IDLE_INTERVAL = 400

async function inspect({ keeper, name, replica }: MemberSession, home: Home): Promise<Status> {
  const now = await keeper.inspect()
  const { lastElection } = now
  return {
    name,
    home,
    ensemble: now.ensemble,
    replica,
    // The heir of a sole voter follows it directly, but has no vote yet.
    role: now.role === 'following' && !now.voters.includes(now.replica) ? 'observing' : now.role,
    leader: now.leader,
    epoch: now.epoch.current,
    stored: inDecimal(now.zxid.durable),
    committed: inDecimal(now.zxid.committed),
    ballot: lastElection && {
      epoch: lastElection.epoch,
      stored: inDecimal(lastElection.last),
      committed: inDecimal(lastElection.committed),
    },
    voters: now.voters,
    joint: now.joint,
    links: now.links.filter(({ state }) => state === 'open').map(({ peer }) => peer),
  }
}

/**
 * Reports a member's status to all pages while its session lasts, and calls `reported` with each.
 * A member also reports when it hears of a newer entry. So the members of a browser report together,
 * even those in hidden tabs, whose timers are throttled.
 */
export function reportStatus(
  session: MemberSession,
  home: Home,
  gossip: GossipChannel,
  reported: (status: Status) => void,
): void {
  const { keeper, signal } = session
  const channel = keeper.channel<never, Status>(STATUSES)
  let last: Status | null = null
  let lastAt = 0
  let timer: ReturnType<typeof setTimeout> | undefined

  async function report(): Promise<void> {
    clearTimeout(timer)
    if (signal.aborted) return
    lastAt = performance.now()
    let interval = IDLE_INTERVAL
    try {
      const status = await inspect(session, home)
      if (signal.aborted) return
      const hasChanged = JSON.stringify(status) !== JSON.stringify(last)
      last = status
      gossip.say({ kind: 'status', status })
      reported(status)
      if (hasChanged) {
        channel.share(status)
        interval = BUSY_INTERVAL
      }
    } catch (error) {
      // A replica that has ended cannot be asked. The end of the session is reported elsewhere.
      if (!(error instanceof KeeperError)) throw error
    }
    clearTimeout(timer)
    timer = setTimeout(() => void report(), interval)
  }

  gossip.listen((message) => {
    if (message.kind !== 'status' || last === null) return
    const { ensemble, stored, leader } = message.status
    if (ensemble !== last.ensemble || compareZxids(stored, last.stored) <= 0) return
    // The leader always answers, because pages hold back a report that is ahead of the leader's.
    if (leader === last.replica || performance.now() - lastAt > BUSY_INTERVAL / 2) void report()
  }, signal)
  keeper.addEventListener('ensemble', () => void report())
  void report()
}
