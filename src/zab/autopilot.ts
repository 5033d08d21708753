/**
 * Chooses the voters, and changes them. The policy is a pure function, `decideVoters`. A change
 * takes two records of the log: a *joint* one with the old and the new voters, and, once that is
 * committed, one with the new voters only. Until then every quorum needs a majority of both
 * (docs/protocol.md, "Who votes"; Raft thesis, 4.3).
 */
import { isReplicaId, type ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { isWitness } from '../base/witness-id.ts'
import { entryBatches } from './batches.ts'
import { proposeRecord } from './broadcast.ts'
import type { Order } from './facts.ts'
import {
  heir,
  isHereOrOnServer,
  isStaying,
  leavesOneVote,
  onStepDownRequested,
  runsOnServer,
  yieldLead,
} from './handover.ts'
import { configOf, configZxid, entriesBetween, lastZxid } from './history.ts'
import { giveWay } from './leading-without-vote.ts'
import { countingLearner, type Learner, sendToLearner } from './learner.ts'
import { keepChangeOpen, votesAlone } from './leaving.ts'
import { type Config, encodeConfig, isVoter } from './membership.ts'
import { type Leading, mark, type Peer, type VoterChange } from './peer.ts'
import { majority, quorumConfig } from './quorum.ts'
import { raiseFormat } from './raise-format.ts'
import { stepDown } from './roles.ts'
import { pingAll } from './sync-read.ts'
import { isHiddenForLong } from './visibility.ts'
import { votesAtServer } from './witness.ts'

/** A member as the policy sees it. */
export interface VoterCandidate {
  readonly id: ReplicaId
  readonly browser: string
  readonly self: boolean
  readonly voter: boolean
  /** It follows the leader now, and was heard lately. */
  readonly present: boolean
  /** It may get a vote: it has followed for long enough, and nothing in `membersOf` excludes it. */
  readonly steady: boolean
  /**
   * A voter that loses its vote: it said goodbye, has been gone for long enough, is closing, or is
   * run by another tab in place of a dead one.
   */
  readonly evictable: boolean
  /** It runs on a server, not in a page. */
  readonly onServer: boolean
  /** It is the voter that a signaling server keeps (see witness.ts). */
  readonly witness: boolean
  /** Its page is on a phone, or has been hidden for long: browsers stop such pages first. */
  readonly shortLived: boolean
  /** When it began to follow, milliseconds. */
  readonly since: number
}

/**
 * The voters that there should be, or null if nothing should change. They are 1, 3 or 5, never an
 * even number, and no browser has a majority of them while replicas of another browser are here.
 * Apart from that, voters stay unless they are `evictable`, or there are more than `target`. New
 * voters come first from browsers without a vote, then in the order in which they arrived. Phones
 * and hidden pages get a vote only where there are no other pages. If one vote is enough, a server
 * gets it, if there is one.
 *
 * A witness gets the only vote: with it any device may fall silent, and no other votes are needed.
 * Only a server with a tree comes before it.
 */
export function decideVoters(all: readonly VoterCandidate[], target: number): readonly ReplicaId[] | null {
  const voters = all.filter((one) => one.voter)
  const mayVote = (one: VoterCandidate): boolean => (one.voter ? !one.evictable : one.present && one.steady)
  const witness = all.find((one) => one.witness && mayVote(one))
  if (witness !== undefined && !all.some((one) => one.onServer && mayVote(one)))
    return witness.voter && voters.length === 1 ? null : [witness.id]
  const members = all.filter((one) => !one.witness)
  const steady = members.filter((one) => !one.voter && one.present && one.steady)
  // A leader that another tab runs for a dead one votes until a live replica can take its place.
  const replaced = steady.length > 0 && voters.every((one) => one.evictable)
  const kept = voters
    .filter((one) => !one.witness && (!one.evictable || (one.self && !replaced)))
    .sort((a, b) => rank(b) - rank(a) || a.since - b.since || a.id - b.id)
  const available = Math.min(target, kept.length + steady.length)
  const odd = Math.max(1, available % 2 === 0 ? available - 1 : available)
  const [size, share] = spread([...kept, ...steady], odd)
  if (size === 1) {
    // One vote is enough. A server is the better voter, because a page may be closed at any moment.
    const server = [...kept, ...steady].find((one) => one.onServer)
    if (server !== undefined) return voters.length === 1 && server.voter ? null : [server.id]
  }
  if (kept.length === voters.length && voters.length <= target) {
    // An even number of voters stays. Only the fact `reconfigRequested` can bring it about;
    // `keeper.reconfig` refuses even numbers.
    if (odd < voters.length || (size === voters.length && size === odd && !isCrowded(voters, share))) return null
  }
  const chosen: VoterCandidate[] = []
  const take = (one: VoterCandidate): void => {
    if (chosen.length < size && !isCrowded([...chosen, one], share)) chosen.push(one)
  }
  kept.forEach(take)
  for (const shortLived of [false, true]) {
    const waiting = steady
      .filter((one) => one.shortLived === shortLived)
      .sort((a, b) => a.since - b.since || a.id - b.id)
    while (chosen.length < size && waiting.length > 0) {
      const fresh = waiting.findIndex((one) => !chosen.some((other) => other.browser === one.browser))
      waiting.splice(Math.max(0, fresh), 1).forEach(take)
    }
  }
  const ids = chosen.map((one) => one.id)
  const same = ids.length === voters.length && voters.every((one) => ids.includes(one.id))
  return same || ids.length === 0 ? null : ids
}

/**
 * How many voters there can be, and how many of them one browser may have. All tabs of a browser
 * may close together, and the others must be able to continue. So no browser has a majority while
 * several are present. In which browser an absent voter runs is not known.
 */
function spread(members: readonly VoterCandidate[], odd: number): readonly [size: number, share: number] {
  const tabs = new Map<string, number>()
  for (const { browser, present } of members) if (present) tabs.set(browser, (tabs.get(browser) ?? 0) + 1)
  if (tabs.size <= 1) return [odd, odd]
  for (let size = odd; size > 1; size -= 2) {
    const share = majority(size) - 1
    let votes = members.filter(({ present }) => !present).length
    for (const count of tabs.values()) votes += Math.min(count, share)
    if (votes >= size) return [size, share]
  }
  return [1, 1]
}

const isCrowded = (voters: readonly VoterCandidate[], share: number): boolean =>
  voters.some((one) => voters.filter(({ browser, present }) => present && browser === one.browser).length > share)

const rank = (member: VoterCandidate): number => (member.self ? 2 : 0) + (member.present ? 1 : 0)

function membersOf(peer: Peer, role: Leading, config: Config): VoterCandidate[] {
  const { timing } = peer.options
  // A leader without a vote may get one back.
  const ids = new Set<ReplicaId>([...config.voters, ...role.learners.keys(), peer.options.id])
  // With `keepVote` the witness gets no vote. The vote of a dead tab then goes to a live replica of
  // this browser or to a gateway, but not to a page in another browser.
  const excludesWitness = peer.options.keepVote === true
  const adoptedKeeps = peer.options.adopted === true && peer.options.keepVote === true
  return [...ids].map((id) => {
    const self = id === peer.options.id
    const learner = role.learners.get(id)
    const present =
      self || (learner !== undefined && learner.stage === 'active' && peer.now - learner.heardAt < timing.silence)
    const witness = isWitness(config.ensemble, id)
    const adopted = !witness && (self ? peer.options : peer.links.get(id)?.about)?.adopted === true
    const gone = role.goneVoters.get(id) ?? { at: role.since, how: 'lost' }
    const grace = gone.how === 'closed' ? 0 : gone.how === 'died' ? timing.reloadGrace : timing.evictAfter
    const leaves = peer.links.get(id)?.closing === true
    const mayInherit = !adoptedKeeps || isHereOrOnServer(peer, id)
    const away = learner === undefined && peer.now - gone.at >= grace
    return {
      id,
      browser: self ? peer.options.browser : (peer.links.get(id)?.about.browser ?? ''),
      self,
      voter: config.voters.includes(id),
      present,
      steady:
        // A leader without a vote has everything that a voter needs.
        self ||
        (!adopted &&
          mayInherit &&
          !leaves &&
          learner !== undefined &&
          learner.stage === 'active' &&
          peer.now - learner.activeAt >= timing.steady &&
          !(witness && excludesWitness)),
      evictable: adopted || leaves || (!self && away) || (witness && excludesWitness),
      shortLived: peer.links.get(id)?.about.phone === true || isHiddenForLong(peer, id),
      witness,
      onServer: self ? peer.options.lasting === true : runsOnServer(peer, id),
      since: self ? role.since : (learner?.since ?? 0),
    }
  })
}

/**
 * The configuration from which a change of voters may begin, or null. The leader must be
 * established, and the configuration must be committed and not joint.
 */
function settledConfig(peer: Peer, role: Leading): Config | null {
  const config = quorumConfig(peer)
  if (role.phase !== 'broadcast' || config === null || config.oldVoters !== null) return null
  return configZxid(peer.history) <= peer.committed ? config : null
}

/** At each tick of an established leader: begins or continues what is due. */
export function autopilotOnTick(peer: Peer, role: Leading, orders: Order[]): void {
  const config = settledConfig(peer, role)
  // A request that had waited may be in transit to the host in this tick. Then a record has to wait
  // for the next tick.
  if (config === null || role.preparing !== null) return
  // A replica that was to vote is closing, or gone.
  if (role.voterChange?.tag === null && role.voterChange.voters.some((id) => isLeaving(peer, config, id)))
    role.voterChange = null
  if (role.voterChange === null) {
    // This leader is closing, and could not give its vote away when it was asked to step down:
    // another change was in progress, or there was no heir.
    if (peer.closing && heir(peer, role) !== null) return onStepDownRequested(peer, 'this replica closes', orders, true)
    yieldLead(peer, role, orders)
    giveWay(peer, role, orders)
    if (peer.role !== role || role.handingOver !== null || defersToLiveVoter(peer, config)) return
    raiseFormat(peer, role, config, orders)
    if (settledConfig(peer, role) !== config) return
    const voters = decideVoters(membersOf(peer, role, config), peer.options.voters)
    if (voters === null) return keepChangeOpen(peer, role, config, orders)
    beginVoterChange(peer, role, config, { voters, tag: null }, orders)
  }
  tryProposeJoint(peer, role, config, orders)
}

/**
 * A change of voters has begun: is this replica, which it names, known to leave? A voter without a
 * link may only be out of reach, and keeps its vote for now. But a leader that closes has no time
 * to wait for it, and leaves itself.
 */
const isLeaving = (peer: Peer, { voters }: Config, id: ReplicaId): boolean =>
  id !== peer.options.id && (peer.closing || peer.links.has(id) || !voters.includes(id)) && !isStaying(peer, id)

/**
 * At the end of each turn: the page of a voter that is closing lives for some 100 ms more. What the
 * others need of it cannot wait for the next tick.
 */
export function hurryForClosing(peer: Peer, orders: Order[]): void {
  const { role, closing, links, history } = peer
  if (role.kind !== 'leading' || role.phase !== 'broadcast' || role.handingOver !== null) return
  if (closing || configOf(history)?.voters.some((id) => links.get(id)?.closing === true))
    autopilotOnTick(peer, role, orders)
}

/**
 * A leader that is run for a dead tab hands over to a live voter, and leaves the choice of voters
 * to it.
 */
const defersToLiveVoter = (peer: Peer, { voters }: Config): boolean =>
  peer.options.adopted === true && voters.some((id) => peer.links.has(id) && peer.links.get(id)?.about.adopted !== true)

/**
 * Milliseconds within which the heir of a closing leader must be ready. Otherwise the change is not
 * proposed: its two records may take another 1400 ms, and if the leader ended between them, neither
 * replica could decide alone.
 */
const READY_WITHIN = 700

/**
 * The leader is closing, and the other voters are no quorum without it, or none of them could lead:
 * another replica gets the only vote, and leads once that is committed.
 */
export function giveAwayVote(peer: Peer, role: Leading, orders: Order[]): void {
  // There is no vote to give away: others continue with the witness.
  if (votesAtServer(quorumConfig(peer))) return stepDown(peer, 'this replica closes', orders)
  const config = settledConfig(peer, role)
  const to = heir(peer, role)
  // A change that the autopilot has begun, and not proposed yet, is dropped for this one.
  if (config === null || typeof role.voterChange?.tag === 'number' || to === null) return mark(orders, 'no-successor')
  mark(orders, 'gives-its-vote')
  // If two pages in other browsers stay, this one may live for only 100 ms more. So it is enough if
  // the heir has answered one of the last two rounds of pings. If it dies in this moment, only one
  // of three voters is left anyway.
  const startToken = role.token - (leavesOneVote(peer) ? 2 : 0)
  const proposeBy = peer.now + READY_WITHIN
  beginVoterChange(peer, role, config, { voters: [to.id], tag: null, proposeBy, startToken }, orders)
}

/**
 * 1. Begins a change: the new voters become candidates, and a round of pings shows which replicas
 * are alive.
 */
function beginVoterChange(
  peer: Peer,
  role: Leading,
  config: Config,
  wanted: Pick<VoterChange, 'voters' | 'tag' | 'proposeBy'> & Partial<Pick<VoterChange, 'startToken'>>,
  orders: Order[],
): void {
  prepareCandidates(peer, role, config, wanted.voters, orders)
  role.voterChange = { startToken: role.token, ...wanted, startedAt: peer.now, requiredZxid: lastZxid(peer.history) }
  pingAll(peer, role, orders)
}

/**
 * A change that `keeper.reconfig` asks for may take this many times as long as others, because a
 * new voter may first have to move from a relay to the leader.
 */
const REQUESTED_CHANGE_FACTOR = 2

/**
 * `keeper.reconfig`, with ZooKeeper's errors. New voters that do not follow this leader are asked
 * to (see `observersToCall`).
 */
export function onReconfigRequested(peer: Peer, tag: number, voters: readonly ReplicaId[], orders: Order[]): void {
  const role = peer.role
  const fail = (error: string): void => void orders.push({ kind: 'reconfigured', tag, error })
  if (role.kind !== 'leading' || role.phase !== 'broadcast') return fail('NotLeading')
  const config = settledConfig(peer, role)
  if (config === null || role.voterChange !== null) return fail('ReconfigInProgress')
  const named = new Set(voters).size
  if (named === 0 || named > LIMITS.votersMax || named !== voters.length || !voters.every(isReplicaId))
    return fail('BadArguments')
  beginVoterChange(peer, role, config, { voters: [...voters], tag }, orders)
  tryProposeJoint(peer, role, config, orders)
}

/**
 * New voters first write strictly and acknowledge, still without a vote. Returns false if all that
 * are here do so already.
 */
function prepareCandidates(
  peer: Peer,
  role: Leading,
  config: Config,
  voters: readonly ReplicaId[],
  orders: Order[],
): boolean {
  let anyObserver = false
  for (const id of voters) {
    const learner = role.learners.get(id)
    if (learner?.stage !== 'active' || config.voters.includes(id) || learner.mode === 'follower') continue
    becomeCandidate(peer, role, learner, orders)
    anyObserver = true
  }
  return anyObserver
}

/**
 * Makes an observer a follower without a vote: sends it what is committed, then what is only
 * proposed.
 */
export function becomeCandidate(peer: Peer, role: Leading, learner: Learner, orders: Order[]): void {
  const { history } = peer
  const { nonce } = learner
  // Entries may have left the memory while this observer was being synchronized.
  if (learner.informedUpTo < history.base) return void role.learners.delete(learner.id)
  mark(orders, 'candidate')
  for (const entries of entryBatches(entriesBetween(history, learner.informedUpTo, peer.committed)))
    sendToLearner(learner, { kind: 'inform', nonce, entries }, orders)
  learner.informedUpTo = peer.committed
  sendToLearner(learner, { kind: 'candidate', nonce }, orders)
  for (const entries of entryBatches(entriesBetween(history, peer.committed, lastZxid(history))))
    sendToLearner(learner, { kind: 'proposal', nonce, entries }, orders)
  learner.mode = 'follower'
}

/**
 * 2. Proposes the joint record, once all new voters have the log and a majority of the new
 * configuration is alive.
 */
function tryProposeJoint(peer: Peer, role: Leading, config: Config, orders: Order[]): void {
  const change = role.voterChange
  if (change === null) return
  // A voter must have answered a ping since the change began: links of dead replicas look alive for
  // seconds, and with a majority of such voters no quorum would exist from the joint record on.
  const connected = (id: ReplicaId): boolean => {
    const learner = countingLearner(role, id)
    return id === peer.options.id || (learner?.stage === 'active' && learner.pongToken > change.startToken)
  }
  // A new voter that has reconnected since is an observer again. It takes no proposals yet,
  // whatever its disk holds.
  if (prepareCandidates(peer, role, config, change.voters, orders)) {
    role.voterChange = { ...change, requiredZxid: lastZxid(peer.history) }
    return
  }
  const joining = change.voters.filter((id) => !config.voters.includes(id))
  const stays = change.voters.includes(peer.options.id)
  const ready =
    joining.every((id) => {
      // The leader has its whole log on disk.
      if (id === peer.options.id) return true
      const learner = countingLearner(role, id)
      if (learner?.stage !== 'active' || learner.acked < change.requiredZxid) return false
      // The new voter may have died since. If the leader gives its own vote away, no quorum exists
      // without the new voter from the joint record on, so that must have answered a ping.
      return stays || learner.pongToken > change.startToken
    }) && change.voters.filter(connected).length >= majority(change.voters.length)
  if (ready && peer.now <= (change.proposeBy ?? peer.now)) {
    mark(orders, 'config-joint')
    proposeRecord(
      peer,
      role,
      'config',
      encodeConfig({ ...config, voters: change.voters, oldVoters: config.voters }),
      orders,
    )
    // A leader that votes alone decides on alone until it gives its vote away by the next record.
    if (votesAlone(config, peer.options.id) && change.voters.every((id) => isWitness(config.ensemble, id)))
      peer.openChange = { zxid: configZxid(peer.history), previousConfig: config, noted: false, ends: false }
  } else if (
    peer.now - change.startedAt >
    peer.options.timing.establish * (change.tag === null ? 1 : REQUESTED_CHANGE_FACTOR)
  ) {
    mark(orders, 'config-abandoned')
    role.voterChange = null
    if (change.tag !== null) orders.push({ kind: 'reconfigured', tag: change.tag, error: 'NewConfigNoQuorum' })
  }
}

/**
 * Is this leader about to give its only vote to a witness? The joint record is then an open change
 * (see leaving.ts): it binds this replica once its disk has it, and the next record may leave.
 */
const givesAway = ({ openChange }: Peer, { voterChange, learners }: Leading): boolean =>
  openChange !== null &&
  voterChange !== null &&
  openChange.zxid > voterChange.requiredZxid &&
  voterChange.voters.every((id) => learners.has(id))

/**
 * 3. After each commit: once the joint record is committed, proposes the one with the new voters
 * only. Once that is committed, the change is over, and a leader that has no vote any more steps
 * down.
 */
export function continueVoterChange(peer: Peer, role: Leading, orders: Order[]): void {
  const config = givesAway(peer, role) ? configOf(peer.history) : quorumConfig(peer)
  if (
    config === null ||
    role.phase !== 'broadcast' ||
    configZxid(peer.history) > peer.committed ||
    role.preparing !== null
  )
    return
  if (config.oldVoters !== null) {
    mark(orders, 'config-final')
    // The heir leads as soon as it has the next record. Even if it does not get it, the two that
    // stay are a quorum by the joint one, and have a link to each other.
    const hurries =
      peer.closing && leavesOneVote(peer) && peer.links.get(config.voters[0] as ReplicaId)?.reachesQuorumAlone === true
    proposeRecord(peer, role, 'config', encodeConfig({ ...config, oldVoters: null }), orders)
    if (hurries) stepDown(peer, 'voted out', orders)
    return
  }
  const change = role.voterChange
  if (change?.voters.every((id) => config.voters.includes(id)) && change.voters.length === config.voters.length) {
    role.voterChange = null
    if (change.tag !== null) orders.push({ kind: 'reconfigured', tag: change.tag, error: null })
  }
  if (!isVoter(config, peer.options.id) && !votesAtServer(config)) stepDown(peer, 'voted out', orders)
}
