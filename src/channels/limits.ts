// Limits and timeouts of the channel protocol. Sizes are in bytes, and times in milliseconds. A
// *shared value* is a page's presence state in a channel, such as its cursor. A *node* is a page or
// a replica in the routing graph.

/** The size of one part of a message. Larger messages are split into several parts. */
export const PART_BYTES: number = 15 * 1024
/** An allowance for a message's metadata (names and types), on top of its content. */
const HEAD_BYTES: number = 16 * 1024
/** The maximum sizes of a message to all pages, of a message to one page, and of a shared value. */
export const TO_ALL_BYTES_MAX: number = 1024 * 1024 + HEAD_BYTES
export const TO_ONE_BYTES_MAX: number = 8 * 1024 * 1024 + HEAD_BYTES
export const SHARED_BYTES_MAX: number = 16 * 1024
/** The size of the zxid that a page puts in front of a message, on top of the maximum sizes. */
export const STAMP_BYTES = 8
/**
 * The most bytes in flight on one link. This bounds how long channel traffic can delay the
 * replicas' heartbeats and writes, which use the same connection.
 */
export const LINK_BYTES: number = 64 * 1024
/**
 * The most bytes that one sender may have in the queue of one link. Further messages are dropped,
 * and the pages that should have received them detect the loss.
 */
export const QUEUE_BYTES_MAX: number = 1024 * 1024
/** Backpressure: a sender pauses while every link that it uses has this much of its data queued. */
export const QUEUE_BYTES_HIGH: number = 256 * 1024
/** The flow control window: the maximum of unacknowledged bytes in direct messages to one page. */
export const WINDOW_BYTES: number = 256 * 1024
/** A page acknowledges direct messages each time it has received this many bytes. */
export const REPORT_BYTES: number = 64 * 1024
/** The most bytes that a page may have queued for sending. */
export const UNSENT_BYTES_MAX: number = 8 * 1024 * 1024
/** The maximum number of nodes: 1000 pages, each with its replica. Further nodes are ignored. */
export const NODES_MAX = 2000
/** The maximum number of channels that one page may have open. */
export const STREAMS_MAX = 1000
/**
 * The maximum number of closed channels that a page still announces, so that their last messages
 * can be routed.
 */
export const ENDED_MAX = 100
/**
 * The maximum number of replicas that forward one message. A message gets this far only while
 * routes are changing.
 */
export const HOPS_MAX = 16
/** The rate limits of a page without a replica: messages and bytes per second. */
export const CLIENT_MESSAGES = 200
export const CLIENT_BYTES: number = 256 * 1024

/** The minimum interval between two shared values of one page. */
export const SHARE_EVERY = 33
/**
 * A page that sends its shared values later than scheduled is on a busy machine, where frequent
 * cursor updates would delay writes. So it sends less often: for each millisecond by which its
 * average lateness exceeds LATE_USUAL, the interval grows by SLOWER_BY milliseconds, up to
 * SHARE_EVERY_BUSY.
 */
export const LATE_USUAL = 2
export const SLOWER_BY = 12
export const SHARE_EVERY_BUSY = 100
/** The cap on one sample of lateness, so that a single long task does not slow sharing down. */
export const LATE_MAX = 16
/**
 * The interval at which replicas forward shared values. They are batched, so a page wakes up once
 * per interval, however many cursors it sees. It is slightly below SHARE_EVERY, so that nothing is
 * delayed if only one page is sending.
 */
export const SHOW_EVERY = 30
/** Replaces SHOW_EVERY on a link if all subscribed pages that it leads to are hidden. */
export const SHOW_HIDDEN_EVERY = 1000
/**
 * How long to wait for the last messages of a page that is gone, before reporting that it has left.
 */
export const GONE_AFTER = 250
/** How long a page that opens a channel waits for the first complete list of other pages. */
export const FIRST_LIST_MAX = 1000
/**
 * How long a keeper that closes waits for its queued messages to leave. They may need the channels'
 * code, a link to the replica, and the first list.
 */
export const LAST_MESSAGES_MAX: number = 3 * FIRST_LIST_MAX
/**
 * How long to wait for another page's `state` message (its sequence numbers and shared value)
 * before requesting it.
 */
export const ASK_AFTER = 250
/**
 * The first delay before that request is repeated. It doubles up to ASK_AGAIN_MAX, because on a
 * busy machine more requests would only delay the responses.
 */
export const ASK_AGAIN_AFTER = 1000
export const ASK_AGAIN_MAX = 30_000
/**
 * After being idle for this long, a page sends its last sequence numbers, so that receivers detect
 * lost messages.
 */
export const CHECK_AFTER = 1000
/**
 * How long a message is assumed to be in flight, during which a change of routes can still lose it.
 */
export const IN_FLIGHT_MS = 10_000
/**
 * A neighbour that is silent for this long counts as gone even if its link is open: its process has
 * crashed or is frozen. Replicas send something every second, except in a lull.
 */
export const SILENCE = 4000
/**
 * Each time a neighbour that exceeded SILENCE turns out to be alive, its timeout doubles, up to
 * this maximum.
 */
export const SILENCE_MAX = 30_000
/** How long an unreachable node stays in the routing database. */
export const FORGET_AFTER = 60_000
