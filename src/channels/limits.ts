// Sizes in bytes, times in milliseconds.

/** One part of a message. Larger messages travel in several. */
export const PART_BYTES: number = 15 * 1024
/** For the names and kinds of what is in a message, beside its content. */
const HEAD_BYTES: number = 16 * 1024
/** A message to all pages, to one page, and a shared value. */
export const TO_ALL_BYTES_MAX: number = 1024 * 1024 + HEAD_BYTES
export const TO_ONE_BYTES_MAX: number = 8 * 1024 * 1024 + HEAD_BYTES
export const SHARED_BYTES_MAX: number = 16 * 1024
/** What may be on its way on one link, so that no heartbeat or write waits for more. */
export const LINK_BYTES: number = 64 * 1024
/**
 * What each sender may have in the queue of one link. More is lost, and the pages behind that link
 * learn it.
 */
export const QUEUE_BYTES_MAX: number = 1024 * 1024
/** A sender waits while each link that takes its messages has this much of them in its queue. */
export const QUEUE_BYTES_HIGH: number = 256 * 1024
/** What may be on the way to one page before that reports it. */
export const WINDOW_BYTES: number = 256 * 1024
/** How often a page reports what it has taken of the messages to it alone. */
export const REPORT_BYTES: number = 64 * 1024
/** What a page may have unsent. */
export const UNSENT_BYTES_MAX: number = 8 * 1024 * 1024
/** For each of 1000 pages there are two nodes. More are not heard. */
export const NODES_MAX = 2000
/** Channels that one page may have open. */
export const STREAMS_MAX = 1000
/** Streams that have ended and are announced a while longer. */
export const ENDED_MAX = 100
/** How many replicas may pass on one message. Only ways that change can be that long. */
export const HOPS_MAX = 16
/** What a page without a replica may send in one second. */
export const CLIENT_MESSAGES = 200
export const CLIENT_BYTES: number = 256 * 1024

/** The shortest time between two shared values of one page. */
export const SHARE_EVERY = 33
/**
 * A page whose values leave late has a busy machine, and writes would wait for its cursor. So each
 * millisecond by which they are late on average, beyond LATE_USUAL, makes the time between two
 * values SLOWER_BY longer, up to SHARE_EVERY_BUSY.
 */
export const LATE_USUAL = 2
export const SLOWER_BY = 12
export const SHARE_EVERY_BUSY = 100
/** A longer delay counts as this one, so that a single long task slows nothing down. */
export const LATE_MAX = 16
/**
 * How often replicas pass on shared values: all that came meanwhile leave together, so a page that
 * sees many cursors wakes up as often as for one. A little less than SHARE_EVERY, so that a single
 * page's values never wait.
 */
export const SHOW_EVERY = 30
/** How often they are passed on over a link behind which all pages that need them are hidden. */
export const SHOW_HIDDEN_EVERY = 1000
/** How long a page that is gone may take to say its last words. */
export const GONE_AFTER = 250
/** How long a page waits for the first list of others. */
export const FIRST_LIST_MAX = 1000
/** How long another page's state may take before it is asked for. */
export const ASK_AFTER = 250
/**
 * How long an answer may take before that page is asked once more. Each time it is twice as long:
 * on a busy machine, more questions would only delay the answers.
 */
export const ASK_AGAIN_AFTER = 1000
export const ASK_AGAIN_MAX = 30_000
/** After this silence a page says how many messages there were. */
export const CHECK_AFTER = 1000
/** How long messages may be on their way: changed ways can still lose them. */
export const IN_FLIGHT_MS = 10_000
/**
 * After this silence a neighbour counts as gone, although its link is open: its process has crashed
 * or is frozen. Replicas say something each second.
 */
export const SILENCE = 4000
/** Each time that such a neighbour says something after all, it may be silent for twice as long. */
export const SILENCE_MAX = 30_000
/** How long a node that cannot be reached is remembered. */
export const FORGET_AFTER = 60_000
