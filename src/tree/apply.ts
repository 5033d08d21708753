// Applies txns to the tree. A *txn* is a write that the leader has already validated (`prepare`),
// and its `origin` is the connection that sent it.
//
// A client may use a protocol extension for resending writes. Each reply is then stored under its
// request number (`cxid`), and `numberingId` identifies the client's sequence of these numbers.
// `repliesRead` is the number up to which the client has read its replies, or null without the
// extension. A txn of the kind `again` is a resent request, and only repeats the stored reply.

import { ERROR_CODES } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { parentOf } from '../base/paths.ts'
import type { Zxid } from '../base/zxid.ts'
import type { TreeTxn, Txn, TxnBody } from '../jute/txns.ts'
import { type Acls, sharedAcl } from './acl.ts'
import { ownerKind } from './owner.ts'
import { isValidPath } from './path.ts'
import type { Outcome, Reply } from './replies.ts'
import type { State } from './state.ts'
import type { Znode } from './znode.ts'

/**
 * A change that triggers watches. Changes are reported in the order of `Applied.changes`, and only
 * to sessions to which `acl` grants READ. `path` is the same string object that the znode holds, so
 * keeping a change takes no extra memory for it.
 */
export interface ZnodeChange {
  readonly type: 'NodeCreated' | 'NodeDeleted' | 'NodeDataChanged' | 'NodeChildrenChanged'
  readonly path: string
  readonly acl: Acls
}

/**
 * The result of a txn: one outcome, or one for each operation of a `multi`. There is none if the
 * request was refused as a whole.
 */
export interface Applied extends Reply {
  readonly changes: readonly ZnodeChange[]
}

const DONE: Outcome = { kind: 'done' }

/**
 * Applies a txn. It never throws, because a faulty leader may propose anything. An operation that
 * is impossible on this tree has no effect, and that is the same on every replica. ZooKeeper:
 * DataTree.processTxn.
 */
export function applyTxn(state: State, zxid: Zxid, txn: Txn): Applied {
  const { repliesRead, session, cxid, body } = txn
  const replies = repliesRead === null ? undefined : state.sessions.replies(session)
  if (repliesRead !== null) replies?.forgetRead(repliesRead)
  if (body.kind === 'again') {
    const reply = replies?.get(cxid)
    // The stored reply to this resent request was evicted, so its outcome is unknown.
    return reply === undefined ? failure(ERROR_CODES.ConnectionLoss) : { ...reply, changes: [] }
  }
  const applied = takeEffect(state, zxid, txn, body)
  // Store the reply for resends, unless this txn ended the session or restarted its request
  // numbers.
  if (replies && !replies.hasEnded) replies.add(cxid, applied)
  return applied
}

function takeEffect(state: State, zxid: Zxid, txn: Txn, body: Exclude<TxnBody, { kind: 'again' }>): Applied {
  const changes: ZnodeChange[] = []
  const { session } = txn
  if (isOfDeadSession(state, body, session)) return failure(ERROR_CODES.SessionExpired)
  switch (body.kind) {
    case 'error':
      return {
        error: body.code,
        outcomes: body.codes.map((code) => ({ kind: 'error', code })),
        changes,
      }
    case 'multi':
      return success(
        body.ops.map((op) => applyOp(state, zxid, txn.time, op, changes)),
        changes,
      )
    case 'createSession':
      state.sessions.set({
        id: session,
        timeout: body.timeout,
        password: body.password.slice(),
        origin: txn.origin,
        numberingId: body.numberingId,
      })
      state.sessions.startReplies(session, body.numberingId, zxid)
      return success([DONE], changes)
    case 'moveSession': {
      const known = state.sessions.get(session)
      if (known === undefined) return failure(ERROR_CODES.SessionExpired)
      state.sessions.set({ ...known, timeout: body.timeout, origin: txn.origin, numberingId: body.numberingId })
      if (known.numberingId !== body.numberingId) state.sessions.startReplies(session, body.numberingId, zxid)
      return success([DONE], changes)
    }
    case 'closeSession':
      // Delete all ephemeral nodes of the session, including those that the leader did not list in
      // the txn.
      for (const path of endingWith(state, session, body.paths)) {
        if (state.tree.get(path)?.owner === session) remove(state, path, zxid, changes)
      }
      state.sessions.delete(session)
      return success([DONE], changes)
    default: {
      const outcome = applyOp(state, zxid, txn.time, body, changes)
      return outcome.kind === 'error' ? failure(outcome.code) : success([outcome], changes)
    }
  }
}

/**
 * Returns the ephemeral nodes of an ending session, in the same order on all replicas. The order
 * matters, because each deletion updates quota statistics, whose nodes may be among those deleted.
 */
function endingWith({ tree }: State, session: SessionId, listed: readonly string[]): Iterable<string> {
  const paths = new Set(listed)
  const others = [...tree.ephemeralsOf(session)].filter((path) => !paths.has(path))
  return others.length === 0 ? paths : [...paths, ...others.sort()]
}

const success = (outcomes: readonly Outcome[], changes: readonly ZnodeChange[]): Applied => ({
  error: 0,
  outcomes,
  changes,
})
const failure = (error: number): Applied => ({ error, outcomes: [], changes: [] })
const refused = (code: number): Outcome => ({ kind: 'error', code })

/** True if this txn would create an ephemeral node of a session that has ended (ZOOKEEPER-1208). */
function isOfDeadSession(state: State, body: TxnBody, session: SessionId): boolean {
  if (body.kind !== 'create' && body.kind !== 'multi') return false
  const ephemeral = body.kind === 'multi' ? body.ops.some(makesEphemeral) : makesEphemeral(body)
  return ephemeral && state.sessions.get(session) === undefined
}

const makesEphemeral = (op: TreeTxn): boolean => op.kind === 'create' && ownerKind(op.owner) === 'ephemeral'

function applyOp(state: State, zxid: Zxid, time: number, op: TreeTxn, changes: ZnodeChange[]): Outcome {
  const { tree, quotas } = state
  switch (op.kind) {
    case 'create': {
      const parent = tree.get(parentOf(op.path))
      if (parent === undefined) return refused(ERROR_CODES.NoNode)
      if (tree.get(op.path) !== undefined) return refused(ERROR_CODES.NodeExists)
      if (ownerKind(parent.owner) === 'ephemeral') return refused(ERROR_CODES.NoChildrenForEphemerals)
      // Refuse an invalid path, because a snapshot that contains one could not be loaded.
      if (!isValidPath(op.path)) return refused(ERROR_CODES.BadArguments)
      const node = tree.create(
        {
          path: op.path,
          data: tree.dataOf(op.path, op.data, zxid),
          acl: sharedAcl(op.acl),
          owner: op.owner,
          czxid: zxid,
          mzxid: zxid,
          pzxid: zxid,
          ctime: time,
          mtime: time,
          version: 0,
          creates: 0,
          aversion: 0,
        },
        op.parentCreates,
      )
      quotas.created(op.path, op.data?.length ?? 0)
      changes.push({ type: 'NodeCreated', path: op.path, acl: node.acl })
      changes.push({ type: 'NodeChildrenChanged', path: parent.path, acl: parent.acl })
      return { kind: 'create', path: op.path, stat: node.stat() }
    }
    case 'delete':
      return remove(state, op.path, zxid, changes)
    case 'setData': {
      const before = tree.get(op.path)
      if (before === undefined) return refused(ERROR_CODES.NoNode)
      const grown = (op.data?.length ?? 0) - (before.data?.length ?? 0)
      const node = tree.setData(op.path, tree.dataOf(before.path, op.data, zxid), op.version, zxid, time)
      quotas.used(op.path, 0, grown)
      changes.push({ type: 'NodeDataChanged', path: node.path, acl: node.acl })
      return { kind: 'stat', stat: node.stat() }
    }
    case 'setACL':
      if (tree.get(op.path) === undefined) return refused(ERROR_CODES.NoNode)
      return { kind: 'stat', stat: tree.setAcl(op.path, sharedAcl(op.acl), op.version).stat() }
    case 'check':
      return DONE
  }
}

function remove(state: State, path: string, zxid: Zxid, changes: ZnodeChange[]): Outcome {
  const there = state.tree.get(path)
  if (there === undefined) return refused(ERROR_CODES.NoNode)
  if (path === '/' || there.numChildren > 0) return refused(ERROR_CODES.NotEmpty)
  const node = state.tree.remove(path, zxid)
  state.quotas.removed(path, node.data?.length ?? 0)
  changes.push({ type: 'NodeDeleted', path: node.path, acl: node.acl })
  const parent = state.tree.get(parentOf(path)) as Znode
  changes.push({ type: 'NodeChildrenChanged', path: parent.path, acl: parent.acl })
  return DONE
}
