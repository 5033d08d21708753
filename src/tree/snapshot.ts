// The snapshot format: a VERSION byte, then records that each begin with their kind, and END.
// Sessions come first, each followed by the replies stored for its resent requests, then the znodes
// in any order. A `FrozenTree` is a copy-on-write view, so the tree may change while it is written.

import { concat } from '../base/bytes.ts'
import type { SessionId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import { DecodeError, Reader } from '../jute/reader.ts'
import { aclCodec, statCodec } from '../jute/records.ts'
import { Writer } from '../jute/writer.ts'
import { sharedAcl } from './acl.ts'
import type { FrozenTree } from './frozen-tree.ts'
import { isValidPath } from './path.ts'
import type { Outcome, RepliesFields } from './replies.ts'
import type { Session } from './sessions.ts'
import type { State } from './state.ts'
import type { ZnodeFields } from './znode.ts'

const VERSION = 1
const SESSION = 1
const ZNODE = 2
const REPLIES = 3
const END = 0

/** A session as a snapshot stores it. */
export interface SessionFields {
  readonly session: Session
  /**
   * The replies stored for resent requests. Undefined if the client does not use the protocol
   * extension that makes resent writes idempotent.
   */
  readonly replies: RepliesFields | undefined
}

/**
 * Serializes a snapshot lazily, chunk by chunk. The chunks are one stream of records, split every
 * `LIMITS.snapshotChunkBytes`, so a record may span chunks. They can be iterated only once.
 */
export class SnapshotChunks implements IterableIterator<Uint8Array> {
  readonly #tree: FrozenTree
  readonly #sessions: readonly SessionFields[]
  #session = 0
  /** Bytes that are encoded but not returned yet. */
  #rest = new Uint8Array(0)
  #ended = false

  constructor(tree: FrozenTree, sessions: readonly SessionFields[]) {
    this.#tree = tree
    this.#sessions = sessions
    this.#rest = new Writer().byte(VERSION).finish()
  }

  [Symbol.iterator](): this {
    return this
  }

  next(): IteratorResult<Uint8Array, undefined> {
    if (this.#rest.length < LIMITS.snapshotChunkBytes && !this.#ended) this.#gather()
    if (this.#rest.length === 0) return { value: undefined, done: true }
    const chunk = this.#rest.subarray(0, LIMITS.snapshotChunkBytes)
    this.#rest = this.#rest.subarray(chunk.length)
    return { value: chunk, done: false }
  }

  /** Stops the iteration early, and releases the view of the tree. */
  return(): IteratorResult<Uint8Array, undefined> {
    this.#tree.end()
    this.#ended = true
    this.#rest = new Uint8Array(0)
    return { value: undefined, done: true }
  }

  /** Encodes records until `#rest` fills a chunk, or the snapshot is complete. */
  #gather(): void {
    const writer = new Writer(LIMITS.snapshotChunkBytes * 2).raw(this.#rest)
    while (!this.#ended && writer.length < LIMITS.snapshotChunkBytes) {
      const session = this.#sessions[this.#session++]
      const node = session === undefined ? this.#tree.next() : null
      if (session !== undefined) writeSession(writer, session)
      else if (node !== null) writeZnode(writer.byte(ZNODE), node)
      else {
        writer.byte(END)
        this.#ended = true
      }
    }
    this.#rest = writer.finish()
  }
}

function writeSession(writer: Writer, { session, replies }: SessionFields): void {
  // `origin` is the id of the connection that owns the session.
  writer.byte(SESSION).bigLong(session.id).int(session.timeout).buffer(session.password).long(session.origin)
  if (replies !== undefined) writeReplies(writer.byte(REPLIES), session.id, replies)
}

function writeZnode(writer: Writer, node: ZnodeFields): void {
  writer.string(node.path).buffer(node.data)
  aclCodec.write(writer, node.acl)
  writer.bigLong(node.owner).long(node.czxid).long(node.mzxid).long(node.pzxid).long(node.ctime).long(node.mtime)
  // `creates` is the number of children that were ever created: ZooKeeper's stored cversion.
  writer.int(node.version).int(node.creates).int(node.aversion)
}

/** Reads a snapshot into an empty state. Throws DecodeError for anything but a whole snapshot. */
export function readSnapshot(state: State, chunks: readonly Uint8Array[]): void {
  const reader = new Reader(concat(chunks))
  const version = reader.byte()
  if (version !== VERSION) throw new DecodeError(`snapshot version ${version}`)
  for (let kind = reader.byte(); kind !== END; kind = reader.byte()) {
    if (kind === SESSION) readSession(state, reader)
    else if (kind === ZNODE) readZnode(state, reader)
    else if (kind === REPLIES) readReplies(state, reader)
    else throw new DecodeError(`snapshot record ${kind}`)
  }
  reader.end()
  if (!state.tree.linkChildren()) throw new DecodeError('a node without a parent')
}

function readSession(state: State, reader: Reader): void {
  state.sessions.set({
    id: reader.bigLong() as SessionId,
    timeout: reader.int(),
    password: reader.bytes().slice(),
    origin: reader.long(),
    // Set by the session's REPLIES record, if one follows.
    numberingId: 0,
  })
}

function readZnode(state: State, reader: Reader): void {
  const node: ZnodeFields = {
    path: reader.text(),
    data: reader.buffer()?.slice() ?? null,
    acl: sharedAcl(aclCodec.read(reader)),
    owner: reader.bigLong(),
    czxid: reader.long() as Zxid,
    mzxid: reader.long() as Zxid,
    pzxid: reader.long() as Zxid,
    ctime: reader.long(),
    mtime: reader.long(),
    version: reader.int(),
    creates: reader.int(),
    aversion: reader.int(),
  }
  if (!isValidPath(node.path) || state.tree.get(node.path) !== undefined)
    throw new DecodeError('bad node in a snapshot')
  state.tree.restore(node)
  state.quotas.addLimits(node.path)
}

/** An outcome's index here is its byte in snapshots, so new kinds must follow the others. */
const OUTCOME_KINDS = ['create', 'stat', 'done', 'error'] as const satisfies readonly Outcome['kind'][]

/**
 * Writes a session's replies, after the session itself. `numberingId` identifies the client's
 * sequence of request numbers, and `since` is the zxid at which that sequence began. `forgotten` is
 * the highest request number whose reply is no longer stored.
 */
function writeReplies(writer: Writer, session: SessionId, fields: RepliesFields): void {
  writer.bigLong(session).long(fields.numberingId).long(fields.since).int(fields.forgotten)
  writer.vector(fields.replies, (to, { number, error, outcomes }) => {
    to.int(number).int(error).vector(outcomes, writeOutcome)
  })
}

function writeOutcome(writer: Writer, outcome: Outcome): void {
  writer.byte(OUTCOME_KINDS.indexOf(outcome.kind))
  if (outcome.kind === 'create') writer.string(outcome.path)
  if (outcome.kind === 'create' || outcome.kind === 'stat') statCodec.write(writer, outcome.stat)
  if (outcome.kind === 'error') writer.int(outcome.code)
}

/** Reads a session's stored replies into the state. Throws DecodeError if they are malformed. */
function readReplies(state: State, reader: Reader): void {
  const session = state.sessions.get(reader.bigLong() as SessionId)
  // A reply has at least 12 bytes: its number, its error, and how many outcomes follow.
  const fields: RepliesFields = {
    numberingId: reader.long(),
    since: reader.long() as Zxid,
    forgotten: reader.int(),
    replies: reader.vector(
      (from) => ({ number: from.int(), error: from.int(), outcomes: from.vector(readOutcome) }),
      12,
    ),
  }
  // The session must exist and have no replies yet. A `numberingId` of 0 means "no replies".
  if (session === undefined || session.numberingId !== 0 || fields.numberingId === 0)
    throw new DecodeError('replies without a session')
  state.sessions.restoreReplies(session, fields)
}

function readOutcome(reader: Reader): Outcome {
  const code = reader.byte()
  switch (OUTCOME_KINDS[code]) {
    case 'create':
      return { kind: 'create', path: reader.text(), stat: statCodec.read(reader) }
    case 'stat':
      return { kind: 'stat', stat: statCodec.read(reader) }
    case 'done':
      return { kind: 'done' }
    case 'error':
      return { kind: 'error', code: reader.int() }
    default:
      throw new DecodeError(`outcome ${code}`)
  }
}
