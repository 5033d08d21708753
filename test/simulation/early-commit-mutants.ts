import { byScenario, editIn, type Mutant } from './mutant.ts'

const edit = editIn('src/zab')

/** Mutants of early commits: one for each rule. */
export const EARLY_COMMIT_MUTANTS: readonly Mutant[] = [
  {
    name: 'early-commit-before-the-disk',
    why: 'the leader sends an early Commit for entries that its disk does not have yet',
    harness: 'zab',
    budget: 20,
    edits: [edit('early-commit', 'const { zxid } = peer.durable', 'const zxid = role.inFlight.at(-1)?.last ?? 0')],
  },
  byScenario(
    'early-commit-without-an-ack',
    'early-commit',
    'a follower takes entries as committed that only the leader has on its disk',
    edit('early-commit', 'Math.min(earlyUpTo, acked)', 'earlyUpTo'),
  ),
  byScenario(
    'early-commit-without-a-quorum',
    'no-early-commit',
    'two of five voters commit an entry',
    edit('early-commit', 'one === id || one === options.id', 'true'),
  ),
  byScenario(
    'early-commit-amid-a-change',
    'no-early-commit',
    'a follower commits a change of voters, and what follows it, before the leader does',
    edit('early-commit', ' || configZxid(history) > committed', ''),
  ),
  byScenario(
    'early-commit-of-a-late-leader',
    'no-early-commit',
    'a leader that has slept lets a follower commit before a quorum has answered its ping',
    edit('early-commit', ' || role.late !== null', ''),
  ),
  byScenario(
    'early-commit-without-a-vote',
    'no-early-commit',
    'a leader that has no vote sends an early Commit',
    edit('early-commit', ' || !isVoter(config, options.id)', ''),
  ),
  byScenario(
    'early-commit-with-a-demoted-follower',
    'went-backwards-torn',
    'a follower whose store went backwards counts for an early Commit',
    edit('early-commit', 'if (demoted || ', 'if ('),
  ),
  byScenario(
    'sync-misses-an-early-commit',
    'early-commit-and-sync',
    'a sync does not wait for a write that a follower has answered before the leader has committed it',
    edit('sync-read', 'zxid: shownUpTo(peer, role)', 'zxid: peer.committed'),
  ),
  byScenario(
    'observer-loses-an-early-commit',
    'early-commit-and-observer',
    'the leader tells an observer to cut off an entry that it has applied',
    edit('synchronization', 'learner.isAhead = observer &&', 'learner.isAhead = false &&'),
  ),
  byScenario(
    'observer-ahead-waits-for-ever',
    'early-commit-and-observer',
    'an observer that was ahead of the leader is never synchronized',
    edit('broadcast', 'if (learner.isAhead) leaderSyncLearner(peer, role, learner, orders)', ''),
  ),
]
