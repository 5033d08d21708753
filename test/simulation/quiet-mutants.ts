import { byScenario, editIn, type Mutant } from './mutant.ts'

const edit = editIn('src')

/** A mutant that a unit test of the real parts kills. */
const byUnitTest = (...args: Parameters<typeof byScenario>): Mutant => ({ ...byScenario(...args), harness: 'test' })

/**
 * Faults that no test noticed when the core was searched line by line for such faults. Each of them
 * has led to a scenario, an invariant, or a new fault of the simulator.
 */
export const QUIET_MUTANTS: readonly Mutant[] = [
  {
    name: 'new-configuration-too-early',
    why: 'the leader proposes the final record of a change before the joint one is committed',
    harness: 'walk',
    budget: 20_000,
    edits: [edit('zab/autopilot', 'configZxid(peer.history) > peer.committed ||', '')],
  },
  byScenario(
    'next-change-too-early',
    'config-one-after-the-other',
    'a change of voters begins before the last one is committed',
    edit('zab/autopilot', 'return configZxid(peer.history) <= peer.committed ? config : null', 'return config'),
  ),
  byScenario(
    'candidate-with-a-gap',
    'config-one-after-the-other',
    'a new candidate does not get the entries that are proposed and not committed yet',
    edit('zab/autopilot', 'entriesBetween(history, peer.committed, lastZxid(history))', '[]'),
  ),
  byScenario(
    'joint-without-a-majority',
    'reconfig-without-a-quorum',
    'the leader proposes new voters although a majority of them is not there, so nothing can be written any more',
    edit('zab/autopilot', '.length >= majority(change.voters.length)', '.length >= 0'),
  ),
  byScenario(
    'two-changes-at-once',
    'reconfig-without-a-quorum',
    'a second change of voters replaces the first one, whose caller waits for ever',
    edit('zab/autopilot', 'config === null || role.voterChange !== null', 'config === null'),
  ),
  byScenario(
    'waits-for-a-frozen-observer',
    'voted-in-frozen',
    'the leader waits for an observer whose page is frozen, and gives the vote to no other one',
    edit('zab/autopilot', "learner.stage === 'active' && silenceOf(peer, learner) < timing.silence", 'true'),
  ),
  byScenario(
    'stands-without-links',
    'star',
    'a replica without links to a quorum stands for election, and keeps those that could win from winning',
    edit('zab/election', 'reachesQuorum(peer) &&', ''),
  ),
  byScenario(
    'leads-without-followers',
    'alone-in-discovery',
    'a replica that was elected and finds no followers waits for ever',
    edit('zab/liveness', 'peer.now - role.since > timing.establish * peer.patience', 'peer.now < 0'),
  ),
  byScenario(
    'leads-without-links',
    'new-leader-loses-its-follower',
    'a leader that loses its links before it is established waits, while the others elect another one',
    edit('zab/liveness', "if (role.phase !== 'broadcast' && !reachesQuorum(peer))", 'if (role.epoch < 0)'),
  ),
  byScenario(
    'stalled-witness-awaited-forever',
    'witness-stalls',
    'a leader that has lost its signaling server serves stale reads for as long as it hears another browser',
    edit('zab/liveness', 'if (silent > silenceMax(peer)) return false', ''),
  ),
  byScenario(
    'offline-leader-awaits-witness',
    'witness-stalls',
    'a leader that is offline keeps its role for longer, because it hears a tab of its own browser',
    edit('zab/liveness', ' && peer.links.get(learner.id)?.about.browser !== browser', ''),
  ),
  byScenario(
    'epoch-not-announced',
    'new-leader-is-told-apart',
    'a leader announces the epoch that it had before its election, so a replica with a longer log does not follow it',
    edit('zab/election', "about('leading', ownVote(peer),", "about('leading', role.initialVote,"),
  ),
  byScenario(
    'demoted-follower-counts',
    'demoted-is-no-company',
    'a leader keeps its role although its only follower is demoted and does not count',
    edit('zab/liveness', 'const learner = countingLearner(role, id)', 'const learner = role.learners.get(id)'),
  ),
  byScenario(
    'readmission-commits-nothing',
    'readmitted-completes-a-quorum',
    'a readmitted learner completes a quorum, but the leader does not commit what waited for it',
    edit('zab/readmission', 'zxid: learner.acked })\n  tryCommit(peer, role, orders)', 'zxid: learner.acked })'),
  ),
  byScenario(
    'contradictions-add-up',
    'digests',
    'followers whose trees differ, each in another way, depose their leader together',
    edit('zab/digests', 'other?.zxid === zxid && other.digest === digest', 'other != null'),
  ),
  byScenario(
    'wrong-anew-each-time',
    'digests',
    'a learner that reports another digest again counts as differing only since then, so its wrong tree is never replaced',
    edit('zab/digests', 'learner.contradiction?.since ?? peer.now', 'peer.now'),
  ),
  byScenario(
    'slow-never-compares',
    'digest-slow',
    'a follower with a slow disk never compares its digest, because each new one replaces the last',
    edit('zab/digests', 'role.expectedDigest !== null && role.expectedDigest.zxid > peer.delivered', 'peer.now < 0'),
  ),
  byScenario(
    'sync-answered-after-a-restart',
    'sync-waits-for-the-disk',
    'the answer to a sync reaches a replica that has restarted since it asked',
    edit('zab/sync-read', 'learner.link === first.link && learner.nonce === first.nonce', 'true'),
  ),
  byScenario(
    'sync-of-another-attempt',
    'sync-of-an-earlier-attempt',
    'a relay takes the answer to a sync of an earlier attempt for that of a later one, so a client reads old data after a sync',
    edit(
      'zab/sync-read',
      'learner.link === first.link && learner.nonce === first.nonce',
      'learner.link === first.link',
    ),
  ),
  byScenario(
    'sync-of-another-page',
    'sync-of-an-earlier-page',
    'a page that was reloaded gets the answer to a sync for which the page before it had asked',
    edit('zab/relay', '|| learner.link !== asked.link', ''),
  ),
  byScenario(
    'early-observers-forgotten',
    'observer-before-the-leader',
    'an observer that came before its leader was established is never synchronized',
    edit('zab/synchronization', "learner.mode === 'observer' || learner.demoted))", 'learner.demoted))'),
  ),
  byScenario(
    'handed-over-too-early',
    'hand-over-waits',
    'a leader hands over to a replica whose disk lacks writes',
    edit('zab/handover', 'learner.acked === last && peer.durable.zxid === last', 'true'),
  ),
  byScenario(
    'forgotten-and-counted',
    'went-backwards-in-a-vote',
    'a voter that went backwards is not told so when it follows',
    edit(
      'zab/discovery',
      '!learner.demoted && reportRegression(peer, learner.id',
      'peer.now < 0 && reportRegression(peer, learner.id',
    ),
  ),
  byScenario(
    'sync-overtakes-at-the-relay',
    'sync-behind-requests',
    'a relay passes a sync on before the requests that it got earlier',
    edit('zab/sync-read', 'forwardRequests(role, orders)', ''),
  ),
  byScenario(
    'snapshot-too-late-for-ever',
    'snapshot-while-much-is-written',
    'under many writes, the entries after a snapshot are gone from memory before an observer has stored it, each time again',
    edit('zab/broadcast', 'hasSyncingObserver(role) ? keep * HISTORY_FACTOR_DURING_SYNC : keep', 'keep'),
  ),
  byScenario(
    'adopted-lead-goes-round',
    'adopted-and-diverged',
    'a leader that is run for a dead tab hands over again and again to a replica that does not stand for election',
    edit('zab/handover', 'if (yieldPause !== null && now < yieldPause.until) return', ''),
  ),
  byScenario(
    'looks-for-the-leader-for-ever',
    'out-of-reach-of-the-leader',
    'a replica that reaches a follower but not the leader, and does not know that it has lost its vote, never finds a place',
    edit('zab/parent', '&& peer.now - role.since <= evictAfter', ''),
  ),
  {
    name: 'relaxed-and-acknowledged',
    why: 'a candidate acknowledges entries that a power cut may still take',
    harness: 'zab',
    budget: 300,
    edits: [edit('zab/broadcast', '(peer.pending[0]?.write ?? peer.nextWrite) > role.ackBarrier &&', '')],
  },
  {
    name: 'voters-write-relaxed',
    why: 'voters write with relaxed durability, so a power cut takes what they acknowledged',
    harness: 'zab',
    budget: 300,
    edits: [edit('zab/writes', "peer.role.mode === 'observer' &&", '')],
  },
  {
    name: 'epoch-said-before-promised',
    why: 'a leader announces an epoch that its own disk has not promised',
    harness: 'walk',
    budget: 5000,
    edits: [
      edit(
        'zab/discovery',
        'if (role.epochPromised) return sendLeaderInfo',
        'if (role.epoch !== 0) return sendLeaderInfo',
      ),
    ],
  },
  {
    name: 'configurations-pile-up',
    why: 'memory keeps every configuration that there ever was',
    harness: 'zab',
    budget: 300,
    edits: [edit('zab/history', '<= history.base)\n    history.configs.shift()', '< 0)\n    history.configs.shift()')],
  },
  {
    name: 'sleeper-goes-on',
    why: 'a replica that slept goes on in its role',
    harness: 'zab',
    budget: 300,
    edits: [
      edit('replica/replica', 'missedSince(this.#turnBeganAt, now) > TIMES.clockGap', 'missedSince(0, 0) > 1e15'),
    ],
  },
  {
    name: 'sleep-not-counted',
    why: 'a replica whose monotonic clock stood still during sleep goes on in its role',
    harness: 'zab',
    budget: 300,
    edits: [edit('base/elapsed-time', 'if (ahead > TIMES.clockGap)', 'if (ahead < 0)')],
  },
  {
    name: 'idle-below-a-relay',
    why: 'sessions whose clients only send pings expire if their replica follows a relay',
    harness: 'tree',
    budget: 400,
    edits: [edit('zab/relay', 'if (message.touched.length > 0)', 'if (message.touched.length < 0)')],
  },
  {
    name: 'questions-pile-up',
    why: 'a relay never forgets a sync that it has passed on',
    harness: 'tree',
    budget: 400,
    edits: [edit('zab/relay', 'role.relay.syncs.delete(reply.tag)', '')],
  },
  {
    name: 'snapshot-not-committed',
    why: 'a log does not know that the content of its snapshot is committed, so a tab that died after a snapshot never opens again',
    harness: 'zab',
    budget: 300,
    edits: [edit('storage/txn-log', 'Math.max(base, Math.min(', 'Math.max(0, Math.min(')],
  },
  byScenario(
    'observer-never-insists',
    'relay-insists',
    'an observer without a way to the leader waits for ever if no follower has room',
    edit('zab/parent', 'free.length === 0 && peer.now - role.since > establish', 'false'),
  ),
  byUnitTest(
    'goodbye-forgotten',
    'replica/leaving',
    'the next leader waits for a closed leader as for one that may come back, and the next page to close takes the quorum with it',
    edit('zab/liveness', 'peer.goneVoters.set(id, how)', ''),
  ),
  byUnitTest(
    'closing-page-not-heard-out',
    'replica/left-pages',
    'three browsers are closed one after the other, and the last one does not hear what the others do for it',
    edit('zab/leaving', "'closed' ? CLOSING_VOTER_WAIT_MS : 0", "'closed' ? 0 : 0"),
  ),
  byUnitTest(
    'closing-page-waits-for-a-tick',
    'replica/left-pages',
    'a page that is closed ends before the change of voters that needs it',
    edit('zab/step', 'hurryForClosing(peer, orders)', ''),
  ),
  byUnitTest(
    'closes-all-the-same',
    'replica/leaving',
    'a leader that closes leaves voters that are no quorum',
    edit(
      'zab/handover',
      'best === null || !othersFormQuorum(peer, role) || leavesOneVote(peer)',
      'leavesOneVote(peer)',
    ),
  ),
  byUnitTest(
    'follower-leaves-silently',
    'replica/leaving',
    'a follower that closes does not tell its leader, which cannot decide alone afterwards',
    edit('zab/visibility', 'leaves: peer.closing', 'leaves: false'),
  ),
  byUnitTest(
    'snapshot-unread',
    'replica/hostile-leader',
    'a snapshot that cannot be read replaces a log',
    edit('replica/replica', 'if (wrong === null) return', 'return'),
  ),
  byScenario(
    'aside-for-equal-times',
    'steps-aside-in-turn',
    'candidates that cannot win step aside for equal times, so never all at once',
    edit('zab/election', ' + nextRandom(peer) * spread', ''),
  ),
  byScenario(
    'follower-waits-for-no-candidate',
    'candidate-withdraws',
    'a follower waits for a candidate that has said that it does not stand',
    edit('zab/election', "role.leader === from && n.state === 'observing'", 'false'),
  ),
  byUnitTest(
    'snapshot-not-flushed',
    'storage/power-cut',
    'the log before a snapshot is deleted before the snapshot is on the disk',
    edit(
      'storage/indexeddb-txn-log',
      "this.#transact(['snapshot'], { durability: 'strict' }",
      "this.#transact(['snapshot'], { durability: 'relaxed' }",
    ),
  ),
  byUnitTest(
    'mark-unchecked',
    'storage/fencing',
    'an owner writes although its mark is gone',
    edit('storage/fencing', 'found.result > 0', 'true'),
  ),
  byUnitTest(
    'mark-without-upgrade',
    'storage/fencing',
    'a mark is expected to stop an owner that checks none',
    edit('storage/fencing', 'await ownersCheckMarks(opened)', 'true'),
  ),
  byUnitTest(
    'mark-of-any-version',
    'storage/fencing',
    'a mark is trusted although an owner has upgraded the database since',
    edit('storage/fencing', 'as Zxid, version, incarnation]', 'as Zxid, 0, incarnation]'),
  ),
  byUnitTest(
    'mark-beside-open-journal',
    'storage/fencing',
    'a fenced owner appends to the journal that it still has open',
    edit('storage/fencing', 'await journals.untilClosed(identity)', 'true'),
  ),
  byUnitTest(
    'mark-after-emptied-journal',
    'storage/fencing',
    'a fenced owner empties the journal of its successor',
    edit(
      'storage/journaled-log',
      'this.#file = await this.#parts.open()',
      'this.#file = await this.#parts.open(); this.#file.truncate(0)',
    ),
  ),
  byUnitTest(
    'large-records-not-flushed',
    'storage/power-cut',
    'a replica that becomes a voter counts on large records that it wrote as an observer, and that may not be on the disk',
    edit('storage/indexeddb-txn-log', ' && steps.every(isFlushedLater)', ''),
  ),
  byScenario(
    'vote-left-to-the-dead',
    'vote-left-to-the-dead',
    'the leader changes the voters although a majority of the new ones has just died, so nothing can be decided any more',
    edit(
      'zab/autopilot',
      "learner?.stage === 'active' && learner.pongToken > change.startToken",
      "learner?.stage === 'active'",
    ),
  ),
]
