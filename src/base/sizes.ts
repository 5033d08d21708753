// The limits on what the library sends, stores and accepts, which limits.ts exports as LIMITS.
// Sizes are in bytes. Each limit is a separate constant, so that bundlers drop those that a page
// does not use. A *learner* is a follower or an observer.

/** ZooKeeper's jute.maxbuffer: the serialised body of one client packet. */
export const packetBytesMax = 0xfffff

/**
 * One frame on a data channel. Every implementation can send 16 KiB in one message, and a frame of
 * that size does not delay a heartbeat.
 */
export const frameBytesMax = 16 * 1024

/** One frame of a file on a fast link between browsers. All of them accept this size (RFC 8841). */
export const fileFrameBytesMax = 64 * 1024

/**
 * One reassembled message from a peer, or one response to a client. A batch of proposals always
 * fits, because it exceeds `batchBytesMax` by less than one transaction.
 */
export const messageBytesMax = 8 * 1024 * 1024

/** No further proposal is added to a batch that has reached this size. */
export const batchBytesMax = 2 * 1024 * 1024

/**
 * The send queue of one link. If it overflows, the peer is reading too slowly, and its link is
 * closed. The same limit applies to the responses to one client.
 */
export const linkQueueBytesMax = 64 * 1024 * 1024

/**
 * The bytes in flight on one data channel. Sockets buffer about as much (208 KiB on Linux), and
 * SCTP takes seconds to retransmit what they drop. With a round trip of 100 ms, this allows 2.5
 * MB/s.
 */
export const linkBufferedBytesMax = 256 * 1024

/** Entries that a leader may have in flight. Further requests wait in its queue. */
export const proposalsInFlightMax = 4096

/**
 * The total size of the proposals in flight. They are sent to all followers concurrently, over
 * links that queue up to `linkQueueBytesMax`.
 */
export const proposalsInFlightBytesMax = 16 * 1024 * 1024

/**
 * The total size of the proposals in flight while a signaling server acts as a voter (the
 * *witness*). The limit is low because that server must store all of them, even beyond its quota,
 * before its vote can move elsewhere.
 */
export const witnessInFlightBytesMax = 2 * 1024 * 1024

/**
 * The applied log entries that stay in memory, so that a learner can catch up by DIFF (the missing
 * entries). Ten times as many stay while an observer synchronizes. A learner that is further behind
 * gets a SNAP (a snapshot).
 */
export const historyEntriesMax = 20_000

/**
 * The total size of the log entries in memory. A DIFF is made of these entries, so they must fit
 * into a link's send queue.
 */
export const historyBytesMax = 32 * 1024 * 1024

/**
 * The observers that may follow one leader directly. The leader exceeds this limit for an observer
 * that sets `insists` (see `FollowerInfo` in zab/messages.ts), for example because no other replica
 * has room for it. A leader without followers accepts all observers.
 */
export const observersMax = 8

/**
 * The observers that may follow one *relay*: a learner that forwards each of the leader's writes to
 * them (see zab/relay.ts).
 */
export const relayedMax = 32

/** The voters in one configuration. More would only make each write wait for more disks. */
export const votersMax = 15

/** One chunk of a snapshot, on the wire and in storage. */
export const snapshotChunkBytes = 256 * 1024

/**
 * The largest step by which one message may raise a replica's epoch, so that one forged number
 * cannot use up all epochs.
 */
export const epochJumpMax = 2 ** 16

/**
 * The path of a znode, in UTF-16 units: far above any sensible path, far below what fills a
 * packet.
 */
export const pathLengthMax = 64 * 1024

/**
 * Files are requested, verified and stored in pieces of this size. Hashing and writing a piece
 * blocks the worker's thread. From 1 MiB on, browsers allocate fresh memory from the system for
 * each piece, which takes several times as long as hashing it.
 */
export const filePieceBytes = 512 * 1024

/**
 * The size of one file in a task's input or result. At this size, the list of the digests of its
 * pieces takes 64 KiB.
 */
export const fileBytesMax = 1024 ** 3

/** The pending file requests that a replica accepts from one member. */
export const fileRequestsMax = 32

/**
 * The total size of the identities (ZooKeeper's `Id`: a scheme and an id) that one connection has
 * authenticated as. Each write of the connection is sent to the leader together with them.
 */
export const identitiesBytesMax = 4096

/**
 * The estimated memory of one connection's watches: about 800,000 watches on paths of usual length.
 * Further watches are refused with QuotaExceeded. If a reconnecting client restores more than this,
 * its connection is closed.
 */
export const watchesBytesMax = 256 * 1024 * 1024

/**
 * The default size of the tree from which a replica refuses its clients' new data and tasks (see
 * tree/size-limit.ts). A million small nodes fit, and a tree of tasks stays below a heap of
 * 2 GiB.
 */
export const treeBytesMax = 750_000_000

/**
 * The total size of the replies that are cached for one session, to answer retried writes (see
 * tree/replies.ts). A client keeps the replies that it has not yet confirmed below this size,
 * unless a single reply is larger.
 */
export const repliesBytesMax = 512 * 1024

/**
 * The number of recent znode changes that a replica remembers. When a client reconnects, the
 * replica uses them to send the watch events that the client has missed.
 */
export const changesKeptMax = 40_000

/** The size of the changes that a replica remembers: paths and ACLs may be long. */
export const changesBytesMax = 32 * 1024 * 1024

/**
 * The thin clients (pages without a replica) that one member serves. A browser supports a few
 * hundred connections, and links between members take priority.
 */
export const clientLinksMax = 64

/**
 * The outstanding requests of one TCP connection. At this limit, the connection is not read until
 * some are answered. (ZooKeeper's globalOutstandingLimit covers all connections together.)
 */
export const requestsOutstandingMax = 1000

/** The total size of the outstanding requests of one TCP connection. */
export const requestsOutstandingBytesMax = 16 * 1024 * 1024

/**
 * The connections that one replica serves. It also limits the live sessions that the replica has
 * opened for remote clients, whether they are connected or not.
 */
export const sessionsPerReplicaMax = 10_000

/**
 * The sessions of an ensemble, which take about 30 MB on each replica. If a faulty member opens
 * this many, no client gets a new session until others end.
 */
export const sessionsMax = 100_000
