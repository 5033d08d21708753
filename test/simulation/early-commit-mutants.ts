import { editIn, type Mutant } from './mutant.ts'

const edit = editIn('src/zab')

const shown = (name: string, why: string, shownBy: string, ...edits: Mutant['edits']): Mutant => ({
  ...{ name, why, shownBy, edits },
  ...{ harness: 'scenario', budget: 1 },
})

/** Mutants of early commits: one for each rule. */
export const EARLY_COMMIT_MUTANTS: readonly Mutant[] = [
  {
    name: 'early-commit-before-the-disk',
    why: 'the leader sends an early Commit for entries that its disk does not have yet',
    harness: 'zab',
    budget: 20,
    edits: [edit('early-commit', 'const { zxid } = peer.durable', 'const zxid = role.inFlight.at(-1)?.last ?? 0')],
  },
  shown(
    'early-commit-without-an-ack',
    'a follower takes entries as committed that only the leader has on its disk',
    'early-commit',
    edit('early-commit', 'Math.min(earlyUpTo, acked)', 'earlyUpTo'),
  ),
  shown(
    'early-commit-without-a-quorum',
    'two of five voters commit an entry',
    'no-early-commit',
    edit('early-commit', 'one === id || one === options.id', 'true'),
  ),
  shown(
    'early-commit-amid-a-change',
    'a follower commits a change of voters, and what follows it, before the leader does',
    'no-early-commit',
    edit('early-commit', ' || configZxid(history) > committed', ''),
  ),
  shown(
    'early-commit-to-an-earlier-build',
    'a follower of an earlier build gets a message that it cannot read',
    'no-early-commit',
    edit('early-commit', '!speaksVersion(peer, learner.id, 4) || ', ''),
  ),
  shown(
    'early-commit-with-a-demoted-follower',
    'a follower whose store went backwards counts for an early Commit',
    'went-backwards-torn',
    edit('early-commit', 'if (demoted || ', 'if ('),
  ),
  shown(
    'sync-misses-an-early-commit',
    'a sync does not wait for a write that a follower has answered before the leader has committed it',
    'early-commit-and-sync',
    edit('sync-read', 'zxid: shownUpTo(peer, role)', 'zxid: peer.committed'),
  ),
  shown(
    'observer-loses-an-early-commit',
    'the leader tells an observer to cut off an entry that it has applied',
    'early-commit-and-observer',
    edit('synchronization', 'learner.isAhead = observer &&', 'learner.isAhead = false &&'),
  ),
  shown(
    'observer-ahead-waits-for-ever',
    'an observer that was ahead of the leader is never synchronized',
    'early-commit-and-observer',
    edit('broadcast', 'if (learner.isAhead) leaderSyncLearner(peer, role, learner, orders)', ''),
  ),
]
