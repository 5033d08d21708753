/**
 * Rare branches that hours of lives and walks must have taken: a branch that was not taken was not
 * tested. Situations that the simulator cannot reach are tested elsewhere: stolen locks in real
 * browsers; the limits of epochs, rounds and sizes in unit tests; messages in the wrong order in
 * test/unit/zab/hostile.slow.test.ts.
 */
export const REQUIRED_MARKS: readonly string[] = [
  // Faults at an observer's promotion.
  'crash-after-promotion',
  'crash-before-promotion',
  // Elections.
  'candidate-lost',
  'disloyal-learner',
  'early-follower',
  'vote-joined-existing-leader',
  // Discovery.
  'ackepoch-again',
  'follower-ahead',
  // Synchronization: each of its ways.
  'snap-applied',
  'sync-diff',
  'sync-snap',
  'sync-trunc',
  'trunc-applied',
  'late-follower',
  'sync-aborted',
  'proposal-before-uptodate',
  'commit-waits-for-the-log',
  'snapshot-while-committing',
  // Stale messages, which must have no effect.
  'stale-linkId-dropped',
  'stale-session-nonce-dropped',
  'stale-write-done',
  'two-links-same-peer',
  // Ends of a role.
  'follower-stepped-down',
  'gives-its-vote',
  'gives-way',
  'handed-over',
  'leader-stepped-down',
  'no-successor',
  'resume-gap-stepdown',
  'successor',
  // Changes of the voters.
  'candidate',
  'config-abandoned',
  'config-final',
  'config-joint',
  'joint-in-election',
  // The only vote passes on when its page is closed.
  'change-left-open',
  'change-taken-back',
  'goodbye',
  'last-word-awaited',
  'takes-over',
  // Observers.
  'observer-fell-behind',
  // Observers below followers.
  'goes-up',
  'insists',
  'leader-full',
  'offer-taken',
  'redirected',
  'relay-below-relay',
  'relay-full',
  'relay-learner-dropped',
  'relay-lost',
  'relay-sync-diff',
  'relay-sync-snap',
  // Builds of different versions.
  'ended-UpdateNeeded',
  'format-raised',
  // Stores that fail or go backwards.
  'ended-StorageFailed',
  'power-cut',
  'readmission-began',
  'readmitted',
  'regression-seen',
  'went-backwards',
  // At the end only a core was healed.
  'healed-a-core',
  // Links that send false messages.
  'forged-frame-refused',
  'liar-learned',
  'liar-voted',
  // Clients.
  'client-again',
  'client-ephemeral',
  'client-event',
  'client-moved',
  'client-moved-refused',
  'client-multi',
  'client-reaped-after-failover',
  'client-rearmed',
  'client-sync',
  'client-watch',
]

/** The required marks that were not hit. */
export const missingMarks = (hit: ReadonlySet<string>): string[] => REQUIRED_MARKS.filter((name) => !hit.has(name))
