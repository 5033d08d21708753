import type { LinkId } from '../base/ids.ts'
import type { PeerAbout } from './facts.ts'
import type { FollowerInfo } from './messages.ts'
import type { Vote } from './peer.ts'
import type { Visibility } from './visibility.ts'

/** What this replica knows of a peer to which it has a link. */
export interface LinkState {
  readonly link: LinkId
  readonly about: PeerAbout
  heardAt: number
  /** Whether the peer's page is hidden (never, without a page). Null until it has reported. */
  visibility: Visibility | null
  /** Whether this learner has links to a quorum without its leader. Null until it has reported. */
  reachesQuorumAlone: boolean | null
  /** True if this learner has announced that it is about to shut down. */
  closing: boolean
  /**
   * Set when the peer's process has ended but its last message may still arrive: the time at which
   * to close the link. Otherwise null.
   */
  closesAt: number | null
  /** A FollowerInfo that arrived before this replica knew that it leads. */
  earlyInfo: FollowerInfo | null
  /** Set if the peer claims to be an established leader, which this replica may be too. */
  rival: Rival | null
  /** A lower bound on the peer's log, from its last notification if that was a vote for itself. */
  log: Omit<Vote, 'leader'>
}

/** Another established leader, as its last notification describes it. */
export interface Rival extends Vote {
  /** The number of voters in its configuration. Null if it has not reported that. */
  readonly voters: number | null
  readonly since: number
  /** When its latest such notification arrived. */
  readonly at: number
}
