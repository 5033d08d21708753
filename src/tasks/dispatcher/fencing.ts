import { equalBytes, utf8 } from '../../base/bytes.ts'
import { hasCode } from '../../base/errors.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import { childrenOf, type NodeData } from '../../recipes/nodes.ts'
import { settleOutcome, untilAnswered } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { DispatcherContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import * as transitions from '../transitions.ts'
import { failedOp } from '../transitions.ts'

/**
 * Tries once to become the dispatcher of a queue. Resolves with the number of the term, which is
 * the new version of `ctl`. Resolves with null if that failed: another dispatcher is in charge, a
 * node is missing, the write was lost with the connection, or the `lead` node of an earlier term of
 * this session was in the way, which is deleted then. `nonce` is written to `ctl`: if the reply is
 * lost, that shows the outcome. The `lead` node would not be enough, because it does not tell the
 * number of the term, which every later write must check. `depose`: take over from the dispatcher
 * in charge, if there is one, instead of waiting for its end.
 */
export async function tryElect(
  client: ZnodeClient,
  paths: QueuePaths,
  nonce: string,
  depose: boolean,
): Promise<number | null> {
  try {
    const [written] = await client.multi(transitions.elect(paths, nonce, depose))
    return written?.op === 'setData' ? written.stat.version : null
  } catch (error) {
    if (hasCode(error, 'ConnectionLoss')) {
      await settleOutcome(client, paths.ctl)
      const ctl = await readNode(client, paths.ctl)
      return ctl?.data != null && equalBytes(ctl.data, utf8(nonce)) ? ctl.stat.version : null
    }
    if (hasCode(error, 'NodeExists')) await resign(client, paths)
    else if (hasCode(error, 'NoNode') && depose) return tryElect(client, paths, nonce, false)
    else if (!hasCode(error, 'NoNode')) throw error
    return null
  }
}

/**
 * Deletes the `lead` node of this session, if there is one. It may be left over from a term that
 * has ended, and would keep other dispatchers waiting.
 */
export async function resign(client: ZnodeClient, paths: QueuePaths): Promise<void> {
  try {
    const ctl = await untilAnswered(client, () => client.getData(paths.ctl))
    const lead = await untilAnswered(client, () => client.exists(paths.lead))
    if (lead?.ephemeralOwner !== client.sessionId) return
    // Every later dispatcher has raised the version of `ctl`. So this can only delete the node of
    // this session's own term.
    await untilAnswered(client, () => client.multi(transitions.resign(paths, ctl.stat.version)))
  } catch (error) {
    if (!hasCode(error, 'NoNode', 'BadVersion')) throw error
  }
}

/**
 * This term is over. Either another dispatcher has raised the version of `ctl`, and nothing of this
 * term can commit any more; or the connection was lost before the reply to a write, so the state no
 * longer shows what is committed. The next term reads everything anew.
 */
export class TermOverError extends Error {}

const endingClients = new WeakSet<ZnodeClient>()

/**
 * Ends the client's session with its connection, for a dispatcher in the leader's process. When
 * that connection is lost, the replica no longer leads, and what it had prepared may never be
 * committed. The client would send the writes that follow from it again, perhaps to another leader.
 * There a record may have got the same version by another change, so that its check would pass.
 */
function endWithConnection(client: ZnodeClient): void {
  if (endingClients.has(client)) return
  endingClients.add(client)
  client.onState(({ state }) => {
    if (state === 'suspended') client.close().catch(() => undefined)
  })
}

/**
 * Reads and writes for a dispatcher in one term. A transaction must begin with the fence, as all
 * steps of a dispatcher in transitions.ts do: if that first operation fails, the term is over.
 */
export class TermClient {
  readonly #context: DispatcherContext
  readonly #fence: Op
  /**
   * Does the ensemble's leader run in the same process? Not where ZooKeeper servers serve the
   * pages: there a page dispatches.
   */
  readonly isInLeadersProcess: boolean

  constructor(context: DispatcherContext, paths: QueuePaths, term: number) {
    this.#context = context
    this.#fence = transitions.fence(paths, term)
    this.isInLeadersProcess = context.nodeAt !== undefined
    if (this.isInLeadersProcess) endWithConnection(context.client)
  }

  /**
   * In the leader's process the dispatcher's state is ahead of what can be read. This resolves once
   * all that the leader has prepared before the call is applied: it commits a transaction that only
   * has the fence, and transactions are applied in order. Elsewhere the state only has what is
   * applied, and there is nothing to wait for.
   */
  async untilApplied(): Promise<void> {
    if (this.isInLeadersProcess) await this.commit([this.#fence])
  }

  /** The node, or null if it does not exist. Repeats the read until there is an answer. */
  async get(path: string): Promise<NodeData | null> {
    const { client, nodeAt } = this.#context
    return nodeAt === undefined ? readNode(client, path) : nodeAt(path)
  }

  async childrenOf(path: string): Promise<readonly string[]> {
    const { client, nodeAt } = this.#context
    return nodeAt === undefined ? childrenOf(client, path) : [...(nodeAt(path)?.children ?? [])]
  }

  /**
   * Commits operations that begin with the fence. Resolves with null, or with the index of the
   * operation that was refused. Throws TermOverError, or the error that says why the dispatcher
   * cannot write: its session is over, or there is no room or no permission.
   */
  async commit(ops: readonly Op[]): Promise<number | null> {
    try {
      await this.#context.client.multi(ops)
      return null
    } catch (error) {
      if (hasCode(error, 'ConnectionLoss')) throw new TermOverError()
      // Not an index: the dispatcher's state responds to that with other orders, and these would
      // fail in the same way.
      if (hasCode(error, 'QuotaExceeded', 'NoAuth')) throw error
      const failed = failedOp(error)
      if (failed === null) throw error
      if (failed.index === 0) throw new TermOverError()
      return failed.index
    }
  }

  /**
   * For writes that the queue can do without. If there is no room or no permission, nothing is
   * written, and this does not throw. Resolves with true if the operations were committed.
   */
  async commitOptional(ops: readonly Op[]): Promise<boolean> {
    try {
      return (await this.commit(ops)) === null
    } catch (error) {
      if (!hasCode(error, 'QuotaExceeded', 'NoAuth')) throw error
      return false
    }
  }
}
