/** Limits of what the library sends, stores and accepts. */
export * as LIMITS from './sizes.ts'

/** Default times, milliseconds. */
export const TIMES = {
  /**
   * How often a replica's core and sessions learn the time. What they do because time has passed,
   * they do then. Only a gap in the clock is noticed at every turn. An observer that serves no
   * other one learns it at least with each `heartbeat`.
   */
  tick: 50,
  /** How often a leader or relay pings its learners, and replicas report their active sessions. */
  heartbeat: 250,
  /** After this silence a peer counts as gone. */
  silence: 1500,
  /**
   * How long discovery and synchronization may take: for a would-be leader in all, for a learner
   * without progress.
   */
  establish: 5000,
  /** After a quorum has agreed, how long an election waits for a better vote. */
  finalizeVote: 60,
  /** The first pause before a vote is sent again. It doubles up to `revoteMax`. */
  revote: 200,
  revoteMax: 2000,
  /**
   * An observer that has been level with the leader for this long may become a voter. A page that
   * has been visible for this long is preferred as leader.
   */
  steady: 1000,
  /**
   * A voter whose process has ended without a goodbye keeps its vote for this long, because its
   * page may only be reloading.
   */
  reloadGrace: 2000,
  /** A voter that the leader has not heard for this long loses its vote. */
  evictAfter: 30_000,
  /**
   * If the leader's page has been hidden for this long, the leader hands over to a voter on a
   * server or in a visible page.
   */
  handoverAfterHidden: 10_000,
  /**
   * After this time without a quorum a tab runs the replicas of its browser's dead tabs, for their
   * votes. A tab without a vote waits twice as long if it has a link to a voter.
   */
  adoptAfter: 2000,
  /**
   * As `adoptAfter`, if no other tab of the browser runs a replica, and the browser has the logs of
   * all voters.
   */
  adoptAloneAfter: 100,
  /**
   * A page that no member has answered for this long asks the signaling server whether it may found
   * an ensemble.
   */
  foundWait: 3000,
  /**
   * A gap of this length in the worker's clock means that it slept: the role ends before the inbox
   * is read.
   */
  clockGap: 1200,
  /**
   * How often the leader looks for containers and TTL nodes that can be deleted (ZooKeeper:
   * znode.container.checkIntervalMs).
   */
  reap: 60_000,
  /** The session timeout that clients ask for by default. */
  sessionTimeout: 10_000,
  /** The shortest and the longest session timeout that a replica grants. */
  sessionTimeoutMin: 2000,
  sessionTimeoutMax: 24 * 3600 * 1000,
} as const
