// The limits of LIMITS, which limits.ts exports: what the library sends, stores and accepts, with
// the reasons. Sizes are in bytes. Each is a constant of its own, so that a page gets only those it
// uses.

/** ZooKeeper's jute.maxbuffer: the serialised body of one client packet. */
export const packetBytesMax = 0xfffff

/**
 * One frame on a data channel. Every implementation can send 16 KiB at once, and that does not
 * hold up a heartbeat.
 */
export const frameBytesMax = 16 * 1024

/**
 * One reassembled message of a peer, or one answer to a client. A batch of proposals always fits:
 * it is closed at `batchBytesMax`, and exceeds that only by a part of its last txn.
 */
export const messageBytesMax = 8 * 1024 * 1024

/** A batch of proposals is closed once it has this size. */
export const batchBytesMax = 2 * 1024 * 1024

/**
 * Frames that may wait for one link. If there are more, the peer reads too slowly, and its link
 * is closed. The same holds for the answers to one client.
 */
export const linkQueueBytesMax = 64 * 1024 * 1024

/**
 * Bytes that may be on their way on one channel. Sockets hold about as much (208 KiB on Linux),
 * and SCTP takes seconds to replace what they lose. With a round trip of 100 ms this allows 2.5
 * MB/s.
 */
export const linkBufferedBytesMax = 256 * 1024

/** Entries that a leader may have in flight. Further requests wait in its queue. */
export const proposalsInFlightMax = 4096

/**
 * The size of the proposals in flight. All followers get them at once, over links that hold
 * `linkQueueBytesMax`.
 */
export const proposalsInFlightBytesMax = 16 * 1024 * 1024

/**
 * The same while a signaling server votes. That server must store all of them before it can give
 * its vote back, also beyond its quota.
 */
export const witnessInFlightBytesMax = 2 * 1024 * 1024

/**
 * Delivered log entries that stay in memory, for DIFF; ten times as many while an observer
 * synchronizes. A learner that lacks more gets a SNAP.
 */
export const historyEntriesMax = 20_000

/**
 * The size of the log entries in memory. A DIFF consists of them, and must fit a link's queue.
 */
export const historyBytesMax = 32 * 1024 * 1024

/**
 * Observers that may follow one leader. It takes more if these insist (see `FollowerInfo` in
 * zab/messages.ts), for example because no other replica has room; and all if it has no followers.
 */
export const observersMax = 8

/**
 * Observers that may follow one relay: a learner that serves others (see zab/relay.ts). It sends
 * each write to all of them.
 */
export const relayedMax = 32

/** Voters of a configuration. More would only make each write wait for more disks. */
export const votersMax = 15

/** One chunk of a snapshot, on the wire and in storage. */
export const snapshotChunkBytes = 256 * 1024

/**
 * The most by which one message may move a replica's epoch, so that one forged number cannot use
 * up all epochs.
 */
export const epochJumpMax = 2 ** 16

/**
 * The path of a znode, in UTF-16 units: far above any sensible path, far below what fills a
 * packet.
 */
export const pathLengthMax = 64 * 1024

/**
 * Files are requested, checked and stored in pieces of this size. The digest and the write of a
 * piece hold up the worker's thread. From 1 MiB on, browsers take fresh memory from the system
 * for each piece, which takes several times as long as its digest.
 */
export const filePieceBytes = 512 * 1024

/**
 * A file that a task carries. The list of its digests, one for each piece, takes up to 64 KiB.
 */
export const fileBytesMax = 1024 ** 3

/** Requests for files that one member may have waiting here for their answers. */
export const fileRequestsMax = 32

/**
 * Identities that one connection may have proved, all together: each of its writes carries them.
 */
export const identitiesBytesMax = 4096

/**
 * Watches of one connection, by about their size in memory: some 800,000 on paths of usual
 * length. A request for more is refused with QuotaExceeded. If a client that has reconnected sets
 * more again, its connection is closed.
 */
export const watchesBytesMax = 256 * 1024 * 1024

/**
 * The remembered replies of a session (see tree/replies.ts). A client has no more than this
 * unanswered, unless a single reply is larger.
 */
export const repliesBytesMax = 512 * 1024

/**
 * Changes that a replica remembers. When a client connects again, the replica reports those that
 * its watches have missed.
 */
export const changesKeptMax = 40_000

/** The size of the changes that a replica remembers: paths and ACLs may be long. */
export const changesBytesMax = 32 * 1024 * 1024

/**
 * Thin clients that one member serves: a browser has room for some hundreds of connections, and
 * members come first.
 */
export const clientLinksMax = 64

/**
 * Requests of one connection over TCP that wait for their answers (ZooKeeper's
 * globalOutstandingLimit is for all connections together). No more is read from the connection
 * meanwhile.
 */
export const requestsOutstandingMax = 1000

/** The size of the requests of one connection over TCP that wait for their answers. */
export const requestsOutstandingBytesMax = 16 * 1024 * 1024

/**
 * Connections that one replica serves. It is also the limit for sessions that began there for
 * clients elsewhere and have not ended, connected or not.
 */
export const sessionsPerReplicaMax = 10_000

/**
 * Sessions of an ensemble; they take some 30 MB on each replica. Once a faulty member has asked
 * for this many, no client gets a new one until others end.
 */
export const sessionsMax = 100_000
