/**
 * Pure functions that choose the members ("partners") to which a member needs links.
 *
 * A voter needs links to all voters. An observer (a member without a vote) needs one to the member
 * that it follows, and one to a spare that it could follow instead. It also needs one to the
 * leader, if the leader has capacity for all observers or has asked for this one. While an observer
 * has no parent, it tries all voters in turn, and other observers ever more slowly. If there are
 * more observers than the leader can serve, it begins with relays: observers that serve others.
 */
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { MemberRole } from '../signaling/signal.ts'
import { DIALING } from './dialing-limits.ts'

/** A member's role. `relays` is an observer that can serve other observers. */
export type Standing = MemberRole | 'relays'

/** True for a voter or leader. A member whose role is unknown is treated as a voter. */
export const votes = (stands: Standing | null): boolean => stands !== 'observes' && stands !== 'relays'

/** A member's role (`stands`) and position in its ensemble, as its replica reports them. */
export interface MemberStatus {
  readonly stands: MemberRole
  /** All members that may be needed to elect a leader, by the newest configuration in its log. */
  readonly voters: readonly ReplicaId[]
  readonly leader: ReplicaId | null
  /** The member that it follows, or is about to follow. */
  readonly parent: ReplicaId | null
  /** The leader, if it wants this observer to follow it and there is no link to it yet. */
  readonly wantedBy: ReplicaId | null
  /** True if it has capacity for one more observer. */
  readonly relays?: boolean | undefined
  /** True if the replica can handle client requests now. */
  readonly serving: boolean
}

export const standingOf = ({ stands, serving, relays }: MemberStatus): Standing =>
  stands === 'observes' && serving && relays ? 'relays' : stands

/** Derives a member's status from the state that its replica has reported. */
export function statusOf(
  self: ReplicaId,
  state: Omit<MemberStatus, 'stands' | 'voters'> & { readonly role: string; readonly electorate: readonly ReplicaId[] },
): MemberStatus {
  const voters = state.electorate
  return { ...state, voters, stands: state.role === 'leading' ? 'leads' : voters.includes(self) ? 'votes' : 'observes' }
}

/** What is known of another member. */
export interface PartnerCandidate {
  readonly id: ReplicaId
  /** The member's role. Null if unknown; it is then treated as a voter. */
  readonly stands: Standing | null
  /** True if the link to it is open. `failures` counts the recent failed attempts. */
  readonly open: boolean
  readonly failures: number
  /**
   * The age of its attempt or link in milliseconds, if that has begun since the replica last
   * started or stopped serving.
   */
  readonly triedFor?: number | undefined
  /** A random tie-breaker, so that not all observers choose the same member. */
  readonly draw: number
}

/** How often an observer that follows no member tries one more voter, in milliseconds. */
const WIDEN_MS = 1000

/**
 * Replaces WIDEN_MS if there are more observers than the leader can serve. It is shorter, because
 * they all search together when the leader is gone, and a known relay may be full by now.
 */
const WIDEN_CROWDED_MS = 400

/**
 * How many other observers an observer tries at first, and the milliseconds after which it tries
 * one more. That time doubles with each further one, because a long search usually means that the
 * leader is slow or absent, and more links would only add to everybody's work. Observers that are
 * no relays can only introduce it to a voter, and most of those in a crowd wait for the same one.
 */
const BUDGETS = {
  relays: { first: 2, widen: WIDEN_CROWDED_MS },
  observes: { first: 2, widen: 5 * WIDEN_MS },
} as const

/**
 * Ranks an open link above a running attempt, that above an untried member, and that above one that
 * has ignored a request to dial for as long as an attempt may take.
 */
function prospectOf({ open, triedFor }: PartnerCandidate): number {
  if (open) return 2
  if (triedFor === undefined) return 0
  return triedFor < DIALING.connectWithin ? 1 : -1
}

/** Returns the observers that must wait, because enough of their kind are being tried. */
function overBudget(ranked: readonly PartnerCandidate[], stands: keyof typeof BUDGETS): PartnerCandidate[] {
  const { first, widen } = BUDGETS[stands]
  // Links from before the search cost nothing.
  const counted = ranked.filter((one) => one.stands === stands && !(one.open && one.triedFor === undefined))
  const longest = Math.max(0, ...counted.map(({ triedFor = 0 }) => triedFor))
  return counted.slice(first + Math.floor(Math.log2(1 + longest / widen))).filter(({ open }) => !open)
}

/**
 * Returns the members to which `me` needs links. `searched` is the time for which the replica has
 * not been serving, in milliseconds. It is ignored once the replica serves and follows a member.
 */
export function partnersOf(
  me: MemberStatus,
  others: readonly PartnerCandidate[],
  searched: number,
): ReadonlySet<ReplicaId> {
  const voting = others.filter(({ stands }) => votes(stands))
  if (votes(me.stands)) {
    const named = new Set(me.voters)
    return new Set([...voting, ...others.filter(({ id }) => named.has(id))].map(({ id }) => id))
  }
  const chosen = new Set<ReplicaId>()
  if (me.parent !== null) chosen.add(me.parent)
  if (me.wantedBy !== null) chosen.add(me.wantedBy)
  const settled = me.serving && me.parent !== null
  const leads = ({ id, stands }: PartnerCandidate): boolean => stands === 'leads' || id === me.leader
  /** True if there are more observers, including this one, than the leader can serve. */
  const crowded = others.length - voting.length + 1 > LIMITS.observersMax
  /** The members that an observer could follow. */
  const serving = crowded ? others.filter(({ stands }) => stands !== 'observes') : voting
  // An observer that knows no voter links to other observers: they introduce it to voters.
  const pool = serving.length > 0 ? serving : settled ? [] : others
  // Link to the leader, which may not know of an observer that follows a relay. The leader must
  // know of this observer to give it a vote, which matters if all voters are in one browser and
  // this observer is in another.
  if (settled && !crowded && me.leader !== null) chosen.add(me.leader)
  // Of two members that claim to lead, one has usually fallen asleep. This observer may notice that
  // seconds after the successor, and should then have its link already. One failure is no
  // obstacle, because closing an unneeded link counts as one.
  const claimants = others.filter(({ stands }) => stands === 'leads')
  if (!crowded && claimants.length > 1) for (const { id, failures } of claimants) if (failures <= 1) chosen.add(id)
  // An observer normally tries the leader first (rank 0). If `crowded`, it tries the leader last,
  // because the leader's links are limited. The leader is never the spare.
  const rank = (one: PartnerCandidate): number => Number(leads(one) === crowded)
  const ranked = pool
    .filter((one) => !chosen.has(one.id) && !(settled && leads(one)))
    // Prefer open links, then running attempts, then few failures, then `rank`.
    .sort((a, b) => prospectOf(b) - prospectOf(a) || a.failures - b.failures || rank(a) - rank(b) || a.draw - b.draw)
  const [first, widen] = crowded ? [2, WIDEN_CROWDED_MS] : [1, WIDEN_MS]
  // Members that are already linked have answered by now, and had no capacity, or the search would
  // be over. So they are kept, and the members that are tried over time are added to them.
  const linked = ranked.filter(({ open }) => open).length
  // In a crowd, a member that is slow to synchronize this one would only be slowed by more dials.
  const isSearching = crowded ? me.parent === null : !settled
  /** How many to add: one spare if this observer follows a member, else more as time passes. */
  const wanted = isSearching ? Math.max(first - chosen.size, linked) + Math.floor(searched / widen) : 1
  const waiting = new Set([...overBudget(ranked, 'relays'), ...overBudget(ranked, 'observes')])
  for (const one of ranked.slice(0, Math.max(0, wanted))) if (!waiting.has(one)) chosen.add(one.id)
  if (!crowded || !isSearching) return chosen
  // No relay may be serving or reachable, so voters are also tried out of rank. From the second
  // step of the search on, each step sends about as many observers to a voter as it can serve.
  const share = (LIMITS.observersMax * Math.floor(searched / widen - 1)) / others.length
  for (const { id, draw } of voting) if (draw < share) chosen.add(id)
  return chosen
}
