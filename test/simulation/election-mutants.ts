import { editIn, type Mutant } from './mutant.ts'

const edit = editIn('src/zab')

/** Mutants of the election, and of the choice of voters. */
export const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'retired-voter-is-silent',
    why: 'a replica that has lost its vote by a record that only its own log holds does not stand for election, so no replica can win',
    harness: 'scenario',
    budget: 1,
    shownBy: 'retired-alone-with-the-record',
    edits: [edit('election', 'amVoter(peer) || mayHoldLongestLog(peer) ||', 'amVoter(peer) ||')],
  },
  {
    name: 'silent-candidate-kept',
    why: 'a replica goes on voting for a candidate that has a link but says nothing, such as a frozen page',
    harness: 'scenario',
    budget: 1,
    shownBy: 'candidate-frozen',
    edits: [
      edit(
        'election',
        'return link !== undefined && peer.now - link.heardAt <= peer.options.timing.establish',
        'return link !== undefined',
      ),
    ],
  },
  {
    name: 'vote-to-the-dead',
    why: 'a leader gives its only vote to a replica that may have died since it was last heard',
    harness: 'scenario',
    budget: 1,
    shownBy: 'vote-to-the-dead',
    edits: [
      edit('autopilot', 'return stays || learner.pongToken > change.startToken', 'return true'),
      // For most replicas a later rule would also catch this, so that rule is removed too.
      edit(
        'autopilot',
        "learner?.stage === 'active' && learner.pongToken > change.startToken",
        "learner?.stage === 'active'",
      ),
    ],
  },
  {
    name: 'hidden-leader-goes-on',
    why: 'a leader whose page is hidden does not hand over to a replica whose page is visible',
    harness: 'scenario',
    budget: 1,
    shownBy: 'hidden-leader',
    edits: [edit('visibility', 'return visibility?.hidden === true &&', 'return false &&')],
  },
  {
    name: 'lead-goes-round',
    why: 'a hidden leader hands over again and again, without a pause that grows',
    harness: 'scenario',
    budget: 1,
    shownBy: 'hidden-leader',
    edits: [edit('handover', 'backoff(yieldPause.pause, 1, PAUSE_MAX)', 'PAUSE_MIN')],
  },
  {
    name: 'votes-to-phones-first',
    why: 'votes go to phones and hidden pages while others wait for one',
    harness: 'scenario',
    budget: 1,
    shownBy: 'voted-in-last',
    edits: [edit('autopilot', '.filter((one) => one.shortLived === shortLived)', '.filter(() => !shortLived)')],
  },
  {
    name: 'vote-kept-for-a-candidate-that-does-not-stand',
    why: 'a replica keeps its vote for a candidate that says that it does not stand, and the two send each other notifications for ever',
    harness: 'scenario',
    budget: 1,
    shownBy: 'lead-handed-to-the-diverged',
    edits: [
      edit(
        'election',
        "if (n.state === 'observing' && role.vote.leader === from) return candidateLost(peer, role, orders)",
        'void abstains',
      ),
    ],
  },
  {
    name: 'no-election-jitter-nor-rounds',
    why: 'a replica that looks for a leader never sends its vote again, so elections do not end',
    harness: 'zab',
    budget: 2000,
    edits: [
      edit('election', 'if (peer.role === role && peer.now >= role.resendAt) announce', 'if (peer.now < 0) announce'),
    ],
  },
  {
    name: 'round-left-behind',
    why: 'a replica that receives a round that is too far ahead stays in its own, and the two never agree again',
    harness: 'scenario',
    budget: 1,
    shownBy: 'hostile-round',
    edits: [edit('election', 'peer.round += ROUND_JUMP_MAX', 'if (peer) return')],
  },
  {
    name: 'epoch-left-behind',
    why: 'a replica that receives an epoch that is too far ahead stays in its own, and neither can ever follow the other',
    harness: 'scenario',
    budget: 1,
    shownBy: 'hostile-epoch',
    edits: [edit('discovery', 'if (promise > peer.acceptedEpoch)', 'if (promise < peer.acceptedEpoch)')],
  },
  {
    name: 'later-promise-not-followed',
    why: 'a leader that learns of a later promise steps down, and its next epoch is only one higher',
    harness: 'scenario',
    budget: 1,
    shownBy: 'hostile-promise',
    edits: [
      edit('discovery', "return catchUpEpoch(peer, info.acceptedEpoch, 'a learner", "return stepDown(peer, 'a learner"),
    ],
  },
  {
    name: 'observers-use-up-epochs',
    why: 'an observer makes a leader skip epochs by claiming that it has promised a later one',
    harness: 'scenario',
    budget: 1,
    shownBy: 'hostile-promise',
    edits: [edit('discovery', '(voter ? LIMITS.epochJumpMax : OBSERVER_AHEAD_MAX)', 'LIMITS.epochJumpMax')],
  },
  {
    name: 'frozen-voter-kept',
    why: 'a voter whose page is frozen keeps its vote as long as its link is open, and one more death ends all writes',
    harness: 'scenario',
    budget: 1,
    shownBy: 'voter-frozen',
    edits: [edit('liveness', 'if (peer.now - heardAt <= peer.options.timing.evictAfter) continue', 'continue')],
  },
  {
    name: 'slow-links-are-new-each-time',
    why: 'a follower on links that stall now and then does not become more patient, and gives up its leader every few minutes',
    harness: 'scenario',
    budget: 1,
    shownBy: 'nearly-silent',
    edits: [edit('liveness', 'if (silent < role.silentFor)', 'if (silent < 0)')],
  },
]
