/**
 * The timeouts of closing a page, in milliseconds. A page's replica runs in its Web Worker.
 *
 * A page ends in one of two ways. The browser may unload it, and then its worker has only moments
 * to send a *goodbye*, which ends its session and gives up its vote. Or `keeper.close()` shuts it
 * down gracefully, and then the page waits for its worker.
 *
 * If the page's replica was the only voter, it passes its vote to another replica, the *heir*. See
 * docs/protocol.md, "The only vote".
 */
import { TIMES } from './limits.ts'

// The browser unloads the page.

/**
 * How long a page blocks in `pagehide` if a replica in another browser needs its vote, or if only
 * its worker can report the end of its session. This gives the worker time for its goodbye, because
 * the browser ends the worker soon after that handler returns.
 */
export const PAGEHIDE_HOLD_MS = 100
/**
 * WebKit suspends the worker of a page in the back/forward cache, and the worker keeps its Web
 * Locks. So there the page terminates its worker, after blocking this long to let it send its
 * goodbye. The time is short because the worker waits for no answer.
 */
export const SUSPEND_HOLD_MS: number = PAGEHIDE_HOLD_MS / 2
/**
 * How long a page blocks in `freeze` before it terminates its worker, so that the worker can store
 * or forward the page's last writes. Those return its running tasks. Such a page is hidden.
 */
export const FREEZE_HOLD_MS: number = 2 * PAGEHIDE_HOLD_MS
/**
 * How long other tabs wait for a page's goodbye, once the release of its session's Web Lock shows
 * that the page is gone. A goodbye returns the page's tasks to their queues. If none arrives in
 * this time, another tab ends the session as after a crash.
 */
export const SESSION_GOODBYE_WAIT_MS: number = PAGEHIDE_HOLD_MS
/** How long Zab keeps the link to a voter in another browser whose page is unloading. */
export const CLOSING_VOTER_WAIT_MS: number = PAGEHIDE_HOLD_MS + TIMES.tick
/** How long the connection to a member that is gone stays open, for messages still in flight. */
export const LINGER_MS: number = 5 * PAGEHIDE_HOLD_MS
/** How long Zab waits for the goodbye of the only voter: as long as its connection stays open. */
export const VOTE_GOODBYE_WAIT_MS: number = LINGER_MS
/**
 * How long an heir that has received the only vote lets the old leader be silent, before it takes
 * over. A leader that is still alive is heard within a heartbeat and a few ticks.
 */
export const TAKE_OVER_AFTER_MS: number = TIMES.heartbeat + 3 * TIMES.tick

// The page shuts down gracefully.

/**
 * How long a leader waits for its successor to have the whole log, before it steps down anyway. If
 * the successor gets the log in time, voters prefer it in elections for another HAND_OVER_MS.
 */
export const HAND_OVER_MS = 1000
/**
 * How long a closing replica keeps running for the others: a leader until its handover is complete,
 * and a follower until its leader starts to remove its vote.
 */
export const SHUTDOWN_MS: number = HAND_OVER_MS + 4 * TIMES.tick
/**
 * Replaces `SHUTDOWN_MS` once a change of voters has begun. If the replica stopped halfway through
 * that change, the others might be left without a quorum.
 */
export const SHUTDOWN_DURING_CHANGE_MS: number = SHUTDOWN_MS + TIMES.silence
/**
 * How long a leader that ends for a newer version waits for the other members to requeue their
 * tasks. They end too, and one that takes longer counts as silent.
 */
export const OTHERS_REQUEUE_MS: number = TIMES.silence
/**
 * How long a replica that a newer tab replaces waits for other devices to pass it their votes. They
 * end too, and the newer tab can use only the votes in its own browser.
 */
export const COLLECT_VOTES_MS: number = OTHERS_REQUEUE_MS + SHUTDOWN_MS
/** How long a page waits for its worker to release the replica, before it terminates the worker. */
export const WORKER_EXIT_MS: number = SHUTDOWN_DURING_CHANGE_MS + 6 * TIMES.tick
