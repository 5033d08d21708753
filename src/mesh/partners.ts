/**
 * Which members a member needs links to. A voter needs all voters. An observer needs the member
 * that it follows and a spare, and the leader if that has room for all observers or wants this one;
 * while it follows none, it needs more the longer that takes. Where there are many observers, it
 * chooses relays: observers that follow the leader themselves. Pure.
 */
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { MemberRole } from '../signaling/signal.ts'

/** `relays`: it observes, and can serve other observers. */
export type Standing = MemberRole | 'relays'

/** One whose role is not known is treated as a voter. */
export const votes = (stands: Standing | null): boolean => stands !== 'observes' && stands !== 'relays'

/** A member's part in its ensemble, as its replica reports it. */
export interface MemberStatus {
  readonly stands: MemberRole
  /** All members that may be needed to elect a leader, by the newest configuration in its log. */
  readonly voters: readonly ReplicaId[]
  readonly leader: ReplicaId | null
  /** The member that it follows, or is about to follow. */
  readonly parent: ReplicaId | null
  /** The leader, if it wants this observer to follow it and there is no link to it yet. */
  readonly wantedBy: ReplicaId | null
  /** It would take one more observer. */
  readonly relays?: boolean | undefined
  readonly serving: boolean
}

export const standingOf = ({ stands, serving, relays }: MemberStatus): Standing =>
  stands === 'observes' && serving && relays ? 'relays' : stands

/** The status of a replica that has reported this state. */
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
  /** Null: unknown. It is treated as a voter. */
  readonly stands: Standing | null
  readonly open: boolean
  readonly failures: number
  /** Random, so that not all observers choose the same member. */
  readonly draw: number
}

/** How often an observer that follows no member takes one more voter, in milliseconds. */
const WIDEN_MS = 1000

/**
 * The same where there are many observers. All look for a place at once when the leader ends, and a
 * relay that one of them knows may have no room by now.
 */
const WIDEN_CROWDED_MS = 400

/**
 * `searched`: for how many milliseconds the replica has not served. It does not matter once it
 * serves and follows a member.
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
  const crowded = others.length - voting.length + 1 > LIMITS.observersMax
  const serving = crowded ? others.filter(({ stands }) => stands !== 'observes') : voting
  // An observer that knows no voter links to other observers: they introduce it to voters.
  const pool = serving.length > 0 ? serving : settled ? [] : others
  // The leader may not know of an observer that follows a relay. It must, because all votes may be
  // in one browser, and this observer in another.
  if (settled && !crowded && me.leader !== null) chosen.add(me.leader)
  // An observer looks for the leader first. But the leader can have few links: where there are many
  // observers it comes last, and it is never the spare.
  const rank = (one: PartnerCandidate): number => Number(leads(one) === crowded)
  const ranked = pool
    .filter((one) => !chosen.has(one.id) && !(settled && leads(one)))
    .sort((a, b) => Number(b.open) - Number(a.open) || a.failures - b.failures || rank(a) - rank(b) || a.draw - b.draw)
  const [first, widen] = crowded ? [2, WIDEN_CROWDED_MS] : [1, WIDEN_MS]
  // Members with a link have answered by now. If one of them had room, the search would be over, so
  // they do not count among those that it takes one after the other.
  const linked = ranked.filter(({ open }) => open).length
  const wanted = settled ? 1 : Math.max(first - chosen.size, linked) + Math.floor(searched / widen)
  for (const { id } of ranked.slice(0, Math.max(0, wanted))) chosen.add(id)
  return chosen
}
