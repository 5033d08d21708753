/** Limits of what the library sends, stores and accepts. */
export * as LIMITS from './sizes.ts'

/** The default intervals and timeouts of a replica, in milliseconds. */
export const TIMES = {
  /**
   * The interval at which a replica's Zab state machine and its sessions check their timeouts. A
   * gap in the clock (`clockGap`) is the only thing that is also checked between ticks. An observer
   * or an idle voter may tick as rarely as once per `heartbeat`, or per `lull`.
   */
  tick: 50,
  /**
   * The interval at which a leader pings its followers and observers, and at which replicas report
   * their active sessions. A replica that serves observers pings them at the same interval.
   */
  heartbeat: 250,
  /** Replaces `heartbeat` while nothing happens in an ensemble within one browser (zab/lull.ts). */
  lull: 2000,
  /**
   * Replaces `lull` beside another device or a signaling server's vote. It is shorter than that
   * server's write lease, which the heartbeat renews.
   */
  lullAcrossDevices: 1500,
  /** A peer that is silent for this long counts as gone. */
  silence: 1500,
  /**
   * The timeout of Zab's discovery and synchronization phases: in total for a prospective leader,
   * and without progress for a follower or observer.
   */
  establish: 5000,
  /** After a quorum has agreed, how long an election waits for a better vote. */
  finalizeVote: 60,
  /** The first pause before a vote is sent again. It doubles up to `revoteMax`. */
  revote: 200,
  revoteMax: 2000,
  /**
   * An observer that has been caught up with the leader for this long may become a voter. A page
   * that has been visible for this long is preferred as leader.
   */
  steady: 1000,
  /**
   * A voter whose process has ended without announcing it keeps its vote for this long, because its
   * page may only be reloading.
   */
  reloadGrace: 2000,
  /** A voter that the leader has not heard from for this long loses its vote. */
  evictAfter: 30_000,
  /**
   * If the leader's page has been hidden for this long, the leader hands over to a voter in a
   * gateway (a replica in Node) or in a visible page.
   */
  handoverAfterHidden: 10_000,
  /**
   * After this long without a quorum, a tab *adopts* the replicas of its browser's dead tabs: it
   * runs them, to use their votes. A tab without a vote waits twice as long if it has a link to a
   * voter.
   */
  adoptAfter: 2000,
  /**
   * Replaces `adoptAfter` if no other tab of the browser runs a replica, and the browser has the
   * logs of all voters.
   */
  adoptAloneAfter: 100,
  /**
   * If no member answers for this long, a page asks the signaling server whether it may create the
   * ensemble.
   */
  foundWait: 3000,
  /**
   * A gap this long in the worker's clock means that the worker was suspended. The replica then
   * gives up its role before it reads any queued messages.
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

/**
 * The largest factor by which an established role lengthens `TIMES.silence` on a slow network. It
 * is small, because a leader that is cut off must not serve stale reads for long.
 */
export const SILENCE_PATIENCE_MAX = 3
