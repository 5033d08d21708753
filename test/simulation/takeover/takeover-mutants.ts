import { editIn, type Mutant } from '../mutant.ts'

const edit = editIn('src')
const mutant = (name: string, why: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  why,
  harness: 'takeover',
  budget: 2000,
  edits,
})
const byTest =
  (shownBy: string): typeof mutant =>
  (...parts) => ({ ...mutant(...parts), harness: 'test', shownBy, budget: 1 })
/** A mutant of the real storage, which the simulator replaces. */
const inStorage = byTest('storage/takeover')
/** A mutant that needs two quorums around one identity, which random runs hardly ever form. */
const inQuorum = byTest('replica/ownership')

/** Mutants of the conditions under which a tab may take over from a silent one. */
export const TAKEOVER_MUTANTS: readonly Mutant[] = [
  inStorage(
    'revocable-log-has-a-journal',
    'a log that can be taken over writes to a journal, which checks no mark',
    edit('storage/indexeddb-txn-log', 'log: isRevocable ? log', 'log: isRevocable && false ? log'),
  ),
  inStorage(
    'revocable-log-fenced-by-version',
    'a log that can be taken over relies on an upgrade, which a stopped owner blocks',
    edit('storage/indexeddb-txn-log', 'options.isRevocable || isWebKit()', 'isWebKit()'),
  ),
  inStorage(
    'theft-is-not-reported',
    'an idle owner does not learn that it was evicted, and so does not restart',
    edit('storage/open-identity', 'log.onlost?.(storageFailed(TAKEN_OVER))', 'undefined'),
  ),
  inStorage(
    'evicted-owner-discards',
    'a former owner deletes the log that another tab has taken over',
    edit('storage/open-identity', 'offer === null || (await offer.isOwner())', 'true'),
  ),
  inStorage(
    'open-log-is-deleted',
    'a log is deleted although its evicted owner still has it open, and blocks that',
    edit('storage/sweep', '!one.local.isStillOpen &&', ''),
  ),
  mutant(
    'eviction-without-an-offer',
    'a tab that has not agreed is evicted',
    edit('storage/names', "lock.includes(':offer:') ?", 'lock ?'),
  ),
  mutant(
    'evicted-leader-answers-sync',
    'a leader counts itself for a sync without checking that it still owns its log',
    edit('replica/ownership', "return peer.role.kind === 'leading'", 'return false'),
  ),
  inQuorum(
    'evicted-leader-answers-learner',
    "a leader counts itself for a learner's sync without that check",
    edit('replica/ownership', "fact.message.kind === 'syncRequest' ||", ''),
  ),
  inQuorum(
    'evicted-follower-answers-ping',
    'a follower confirms its leader without that check',
    edit('replica/ownership', "(fact.message.kind === 'ping' && !observes(peer))", 'false'),
  ),
  mutant(
    'evicted-sleeper-continues',
    'a replica continues after a gap in its clock without that check',
    edit('replica/replica', 'this.#ownership?.isRecent === false', 'this.#ownership && false'),
  ),
  mutant(
    'evicted-owner-never-ends',
    'a replica that has lost its log waits instead of ending, so its page does not restart it',
    edit('replica/ownership', 'return this.#onLost()', 'return'),
  ),
  mutant(
    'adoption-lock-stays',
    'an evicted adopter keeps the right to adopt',
    edit('storage/revocable', '[adoptionLock(ensemble), ', '['),
  ),
  inStorage(
    'waiting-request-stays',
    'an evicted owner is later granted the life lock for which it has waited',
    edit('storage/revocable', '[...held, ...pending]', 'held'),
  ),
  mutant(
    'stopped-session-outlasts-leaders',
    "only the leader ends a stopped page's session, and each new leader grants it a full timeout",
    edit('lifecycle/stops', 'return now >= timesOutAt &&', 'return false &&'),
  ),
  mutant(
    'shown-page-has-a-live-signal',
    "a woken page aborts its holds only after the application's listeners have run",
    edit('tab/reopening-tab', '() => this.#lookForStop(null),', '() => document.hidden && this.#lookForStop(null),'),
  ),
  mutant(
    'only-page-loses-its-holds',
    'a long stop aborts the holds of a page beside which no other has run',
    edit('lifecycle/absence', "hasTimedOut && !hasStoodStill ? 'abortHolds'", "hasTimedOut ? 'abortHolds'"),
  ),
  mutant(
    'blocked-page-counts-as-stopped',
    "a tab ends a hidden page's session although that page's worker answers the probe",
    edit('lifecycle/stops', 'isSilent && isServing &&', 'isServing &&'),
  ),
  mutant(
    'woken-page-calls-in-its-old-session',
    "a woken page's recipes do not wait until it knows its session",
    edit('client/retrying/after-stop', 'calls === undefined || calls.isClear() ? null : calls', 'null'),
  ),
]
