import type { ReplicaId } from '../base/ids.ts'
import { runsOnServer } from '../zab/handover.ts'
import { configOf, configZxid } from '../zab/history.ts'
import { heirElsewhere, presentConfig } from '../zab/leaving.ts'
import { type Config, votersOf } from '../zab/membership.ts'
import { wantedBy } from '../zab/parent.ts'
import type { Peer } from '../zab/peer.ts'
import { hasRoom } from '../zab/relay.ts'
import { votesAtServer } from '../zab/witness.ts'
import type { ReplicaListener, StateChange } from './api.ts'

type State = Pick<
  StateChange,
  'role' | 'leader' | 'parent' | 'wantedBy' | 'relays' | 'serving' | 'heirElsewhere' | 'serverVotes'
>

/**
 * Returns the replica's place in the replication tree. `parent` is the replica that it follows: the
 * leader, or a replica that relays the leader's commits. `wantedBy` is the leader if it has asked
 * this replica to follow it directly. `relays` is true if this replica can serve one more observer.
 */
export const upstreamOf = (peer: Peer): Pick<StateChange, 'parent' | 'wantedBy' | 'relays'> =>
  peer.role.kind === 'following'
    ? { parent: peer.role.leader, wantedBy: wantedBy(peer, peer.role), relays: hasRoom(peer, peer.role) }
    : NONE

const NONE: { readonly parent: ReplicaId | null; readonly wantedBy: ReplicaId | null; readonly relays: false } = {
  parent: null,
  wantedBy: null,
  relays: false,
}

const NO_LEARNERS: ReadonlyMap<ReplicaId, unknown> = new Map()

/** Computes `StateChange.serverVotes`. `config` is the newest configuration in the log. */
function hasVotingServer(peer: Peer, config: Config | null): boolean {
  if (config === null) return false
  if (votesAtServer(config)) return configZxid(peer.history) <= peer.committed
  return (config.oldVoters ?? config.voters).some((id) => runsOnServer(peer, id))
}

/**
 * Reports changes of a replica's role, leader, epoch or voters to its listener. The replica calls
 * `announce` at the end of each turn of its loop, and unchanged state is not reported.
 */
export class Announcer {
  readonly #listener: ReplicaListener
  #announced: {
    readonly state: State
    readonly accepted: number
    readonly current: number
    readonly config: Config | null
    readonly leads: boolean
  } | null = null
  #observers: readonly ReplicaId[] = []

  constructor(listener: ReplicaListener) {
    this.#listener = listener
  }

  /**
   * Reports the state if it has changed. `serving` is true if the replica can handle client
   * requests, and `leads` if it does so as the leader.
   */
  announce(peer: Peer, role: State['role'], leader: State['leader'], serving: boolean, leads: boolean): void {
    this.#announceObservers(peer)
    const config = configOf(peer.history)
    const { acceptedEpoch: accepted, currentEpoch: current } = peer
    const announced = this.#announced
    const above = upstreamOf(peer)
    // If this replica's page closes, replicas in other browsers may need its last messages to keep
    // a quorum: those messages hand its vote over, or help to remove it. `heir` is one such
    // replica, or null. It is reported in advance, so that the page knows what to do when it is
    // closed.
    const heir = heirElsewhere(peer)
    const serverVotes = hasVotingServer(peer, config)
    if (
      announced !== null &&
      announced.state.role === role &&
      announced.state.leader === leader &&
      announced.state.parent === above.parent &&
      announced.state.wantedBy === above.wantedBy &&
      announced.state.relays === above.relays &&
      announced.state.serving === serving &&
      announced.state.heirElsewhere === heir &&
      announced.state.serverVotes === serverVotes &&
      announced.accepted === accepted &&
      announced.current === current &&
      announced.config === config &&
      announced.leads === leads
    )
      return
    // A page can be closed at any moment. So a leader with the only vote logs in advance a
    // configuration that moves the vote to another replica, and ignores it until it leaves.
    // `config` is the newest configuration in the log, even such an ignored one, and `present` is
    // the one in effect. So `voters` are those that vote now, and `electorate` all that may be
    // needed to elect a leader. `joint` is true during a reconfiguration, when a quorum of the old
    // voters is needed too.
    const present = presentConfig(peer)
    this.#announced = {
      state: { role, leader, ...above, serving, heirElsewhere: heir, serverVotes },
      accepted,
      current,
      config,
      leads,
    }
    this.#listener.changed({
      ...this.#announced.state,
      epoch: { accepted, current },
      voters: votersOf(present),
      electorate: votersOf(config),
      joint: present !== null && present.oldVoters !== null,
    })
    if (leads === (announced?.leads ?? false)) return
    if (leads) this.#listener.leading()
    else this.#listener.notLeading()
  }

  /** The observers are not in the state, whose every change is an event for the application. */
  #announceObservers({ role }: Peer): void {
    const learners = role.kind === 'following' ? role.relay.learners : NO_LEARNERS
    if (learners.size === this.#observers.length && this.#observers.every((id) => learners.has(id))) return
    this.#observers = [...learners.keys()]
    this.#listener.relaying?.(this.#observers)
  }
}
