/**
 * Starts and ends the roles of leader and learner. Each change increments `generation`, so that
 * work begun in an earlier role, such as a pending write's next step, has no effect.
 *
 * A *learner* is a follower or an observer; it asks to follow by sending FollowerInfo. `orders`
 * collects commands for the host, the code that does all I/O; `mark` only counts an event for
 * diagnostics. The fields of both roles are documented in peer.ts.
 */
import type { ReplicaId } from '../base/ids.ts'
import { ZXID_NONE } from '../base/zxid.ts'
import { leaderOnFollowerInfo, tryChooseEpoch } from './discovery.ts'
import { ownVote, startLooking } from './election.ts'
import type { Order } from './facts.ts'
import { writeProgress } from './known-progress.ts'
import { type LearnerSession, sendToLearner } from './learner.ts'
import { endLull } from './lull.ts'
import type { Message } from './messages.ts'
import { type Leading, mark, type Peer } from './peer.ts'
import { relayStop } from './relay.ts'
import { makeRelay } from './relay-state.ts'

/**
 * Becomes a prospective leader after an election, and begins to agree on a new epoch (discovery).
 */
export function startLeading(peer: Peer, orders: Order[]): void {
  peer.generation++
  const role: Leading = {
    kind: 'leading',
    phase: 'discovery',
    since: peer.now,
    patienceReviewedAt: peer.now,
    silentFor: 0,
    unheardFor: 0,
    initialVote: ownVote(peer),
    epoch: 0,
    epochPromised: false,
    acceptedEpochs: new Map([[peer.options.id, peer.acceptedEpoch]]),
    epochAcks: new Set(),
    newLeaderAcks: new Set(),
    learners: new Map(),
    // Count the absence of gone voters from now on, so that a page that is being reloaded has time
    // to come back.
    goneVoters: new Map([...peer.goneVoters].map(([id, how]) => [id, { at: peer.now, how }])),
    counter: 0,
    batch: [],
    batchBytes: 0,
    inFlight: [],
    inFlightBytes: 0,
    earlyUpTo: ZXID_NONE,
    preparing: null,
    queue: [],
    queueStart: 0,
    token: 0,
    pingedAt: peer.now,
    lull: 0,
    progressWrittenAt: peer.now,
    digest: null,
    firstDigestAt: 0,
    syncs: [],
    voterChange: null,
    handingOver: null,
    late: null,
  }
  peer.role = role
  peer.standsInUntil = 0
  mark(orders, 'leading-started')
  tryChooseEpoch(peer, role, orders)
  // Some followers have sent their FollowerInfo before this replica knew that it was elected.
  for (const [id, state] of peer.links) {
    if (state.earlyInfo !== null && peer.role === role) {
      const info = state.earlyInfo
      state.earlyInfo = null
      leaderOnFollowerInfo(peer, role, id, state.link, info, orders)
    }
  }
}

/**
 * Starts following `leader`, if there is a link to it. With `insists`, the leader must accept this
 * replica even if it already has as many observers as it allows. `forTree` requests a snapshot, for
 * a replica whose log is correct but whose tree is not.
 */
export function startFollowing(peer: Peer, leader: ReplicaId, orders: Order[], insists = false, forTree = false): void {
  const state = peer.links.get(leader)
  if (state === undefined) return
  peer.generation++
  peer.nonce++
  // As a sole voter, this replica may have left a change of voters unfinished, and ignored it in
  // quorums (leaving.ts). The new leader may complete that change, so from now on it counts.
  peer.openChange = null
  // Turn away the replicas that asked to follow this one while it was still in the election.
  for (const [id, other] of peer.links) {
    const { link, earlyInfo } = other
    if (earlyInfo !== null) refuse({ id, link, nonce: earlyInfo.nonce }, 'I follow another replica', orders)
    other.earlyInfo = null
  }
  peer.role = {
    kind: 'following',
    leader,
    epochLeader: null,
    link: state.link,
    nonce: peer.nonce,
    mode: 'observer',
    ackBarrier: 0,
    acked: ZXID_NONE,
    earlyUpTo: ZXID_NONE,
    phase: 'discovery',
    epoch: 0,
    staged: null,
    heardAt: peer.now,
    excusedUntil: peer.now,
    lull: 0,
    tookOffer: false,
    progressAt: peer.now,
    patienceReviewedAt: peer.now,
    silentFor: 0,
    unheardFor: 0,
    requests: [],
    expectedDigest: null,
    treeDiffers: false,
    answeredSyncs: [],
    pingToken: 0,
    touched: [],
    touchedAt: 0,
    relay: makeRelay(peer.now),
    wantedUntil: peer.now,
  }
  const message: Message = {
    kind: 'followerInfo',
    nonce: peer.nonce,
    acceptedEpoch: peer.acceptedEpoch,
    snapshotWanted: peer.snapshotWanted || forTree,
    demoted: peer.demoted,
    // A witness (the voter whose log is at a signaling server) has a link to this leader only. So
    // it insists: it could not follow another replica instead.
    insists: insists || peer.options.witness === true,
  }
  orders.push({ kind: 'send', to: leader, link: state.link, message })
}

/**
 * Ends the role, of a leader or a learner, and looks for a leader again. Notifies the replicas that
 * follow this one, so that they need not wait for a timeout. A leader also rejects a pending
 * `keeper.reconfig`, and stores how far each voter has acknowledged.
 */
export function stepDown(peer: Peer, reason: string, orders: Order[]): void {
  const role = peer.role
  if (role.kind === 'looking') return
  if (role.kind === 'following') endLull(peer, orders)
  mark(orders, role.kind === 'leading' ? 'leader-stepped-down' : 'follower-stepped-down', reason)
  if (role.kind === 'leading') {
    for (const learner of role.learners.values()) refuse(learner, reason, orders)
    if (role.voterChange !== null && role.voterChange.tag !== null) {
      orders.push({ kind: 'reconfigured', tag: role.voterChange.tag, error: 'ConnectionLoss' })
    }
    writeProgress(peer, orders)
  } else relayStop(role, reason, orders)
  peer.generation++
  startLooking(peer, orders)
}

/** Ends a learner's attempt to follow this replica, by sending it Refuse. */
export const refuse = (session: LearnerSession, reason: string, orders: Order[]): void =>
  sendToLearner(session, { kind: 'refuse', nonce: session.nonce, reason }, orders)
