import { editIn, type Mutant } from './mutant.ts'

const edit = editIn('src/zab')

/** Mutants of the rules about disks that go backwards, and about trees that differ. */
export const SAFETY_MUTANTS: readonly Mutant[] = [
  {
    name: 'backwards-votes',
    why: 'a replica whose store went backwards votes as if nothing had happened',
    harness: 'zab',
    budget: 600,
    edits: [
      edit('peer', '!peer.demoted && isVoter(configOf', 'isVoter(configOf'),
      edit('roles', 'demoted: peer.demoted,', 'demoted: false,'),
      edit('election', 'if (peer.demoted) return', ''),
      edit('election', '(!peer.demoted && noWorse(', '(noWorse('),
    ],
  },
  {
    name: 'backwards-counts',
    why: 'a learner whose store went backwards promises and acknowledges as if nothing had happened',
    harness: 'walk',
    budget: 20_000,
    edits: [edit('roles', 'demoted: peer.demoted,', 'demoted: false,')],
  },
  {
    name: 'readmitted-at-once',
    why: 'a leader readmits a learner before a quorum without it has a new record',
    harness: 'scenario',
    budget: 1,
    shownBy: 'went-backwards-torn',
    edits: [
      edit(
        'readmission',
        'return config !== null && hasQuorum(config, has)',
        'return config !== null || has(learner.id)',
      ),
    ],
  },
  {
    name: 'readmission-counts-the-learner',
    why: 'the learner itself counts in the quorum that must have the new record without it',
    harness: 'scenario',
    budget: 1,
    shownBy: 'went-backwards-torn',
    edits: [
      edit('readmission', 'id !== learner.id &&', ''),
      edit('readmission', '(countingLearner(role, id)?.acked ?? -1)', '(role.learners.get(id)?.acked ?? -1)'),
    ],
  },
  {
    name: 'regressed-ignored',
    why: 'a replica ignores the message that its store went backwards, and goes on voting',
    harness: 'scenario',
    budget: 1,
    shownBy: 'went-backwards-told',
    edits: [edit('readmission', 'peer.demoted || !hasLess(', 'peer.acceptedEpoch >= 0 || !hasLess(')],
  },
  {
    name: 'differs-and-serves',
    why: 'a replica whose tree differs goes on serving clients',
    harness: 'scenario',
    budget: 1,
    shownBy: 'diverged-follower',
    edits: [
      edit(
        'step',
        "role.phase === 'broadcast' && hasTrustedTree(peer, role)",
        "(role.phase === 'broadcast' || hasTrustedTree(peer, role))",
      ),
    ],
  },
  {
    name: 'differs-and-is-silent',
    why: 'a replica does not notice that its tree differs, so the tree is never replaced',
    harness: 'zab',
    budget: 200,
    edits: [
      edit(
        'digests',
        'const same = role.expectedDigest.digest === digest',
        'const same = role.expectedDigest.zxid === zxid',
      ),
    ],
  },
  {
    name: 'diverged-takes-diff',
    why: 'a replica whose tree is wrong asks for entries of the log, which cannot repair the tree',
    harness: 'zab',
    budget: 200,
    edits: [edit('roles', 'snapshotWanted: peer.snapshotWanted || forTree,', 'snapshotWanted: peer.snapshotWanted,')],
  },
  {
    name: 'contradicted-leader-goes-on',
    why: 'a leader whose digest a quorum contradicts goes on, and gives its wrong tree to the others',
    harness: 'scenario',
    budget: 1,
    shownBy: 'diverged-leader',
    edits: [edit('digests', 'if (!agree) return', 'if (agree || !agree) return')],
  },
  {
    name: 'diverged-relay-goes-on',
    why: 'a relay whose tree differs keeps its observers, and gives them its tree as a snapshot',
    harness: 'scenario',
    budget: 1,
    shownBy: 'diverged-below-relay',
    edits: [
      edit('digests', "relayStop(role, 'its tree is in doubt', orders)", ''),
      edit('digests', 'role.relay.learners.clear()', ''),
      edit('relay', '!hasTrustedTree(peer, role) ||', ''),
    ],
  },
  {
    name: 'memory-not-durable',
    why: 'a replica forgets with its restart what it has recorded of other voters',
    harness: 'scenario',
    budget: 1,
    shownBy: 'went-backwards-told',
    edits: [edit('known-progress', "return [{ kind: 'remember', of }]", 'return []')],
  },
]
