// Adds several tasks with their conditions in one transaction, with the outcomes that
// `submitGuarded` would give them one after the other. No two may have the same id or key.
import { hasCode } from '../../base/errors.ts'
import type { Op } from '../../client/api.ts'
import { readNodes } from '../../client/retrying/nodes.ts'
import { rethrowAsUncertain, settleOutcome, untilAnswered } from '../../client/retrying/retry.ts'
import { needBuckets, readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { isSameCall } from '../../task-model/records/nonce.ts'
import { encodeRecord, readRecord } from '../../task-model/records/task-record.ts'
import { failedOp, submit } from '../../task-model/transitions.ts'
import { planKey } from './deduplication.ts'
import { type GuardedTask, noDependency, refusalOf } from './guarded-submit.ts'
import { differenceFrom } from './known-id.ts'

/** The most bytes in a transaction, and what an operation takes besides its path and data. */
const BYTES_MAX: number = 768 * 1024
const OP_BYTES = 64

/** One task's part of the transaction. */
export interface Share {
  readonly ops: readonly Op[]
  /** The outcome of its call, if the transaction succeeds. */
  readonly outcome: { readonly id: string } | { readonly error: unknown }
  /** The task, unless it is a duplicate. */
  readonly adds?: GuardedTask
}

/** Resolves with the first of these tasks that does not exist, even after a `sync`. */
async function firstMissing(
  { client }: QueueContext,
  paths: QueuePaths,
  ids: readonly string[],
): Promise<string | undefined> {
  const stat = (id: string) => untilAnswered(client, () => client.exists(paths.record(id)))
  const find = async () => ids[(await Promise.all(ids.map(stat))).indexOf(null)]
  return (await find()) && settleOutcome(client, paths.root).then(find)
}

/** Reads the task's conditions, so that a duplicate or a refusal does not fail the transaction. */
export async function planShare(context: QueueContext, paths: QueuePaths, task: GuardedTask): Promise<Share> {
  const { id, record, dedup } = task
  const check = (one: string): Op => ({ op: 'check', path: paths.record(one), version: -1 })
  try {
    const [node, missing, plan] = await Promise.all([
      readNode(context.client, paths.record(id)),
      firstMissing(context, paths, record.after),
      dedup === null ? { ops: [], record } : planKey(context, paths, task, dedup),
    ])
    if ('join' in plan) {
      const error = node && (await differenceFrom(context.client, paths, task, node))
      return { ops: [], outcome: error === null ? { id: plan.join } : { error } }
    }
    if (node !== null) {
      const error = await refusalOf(context.client, paths, task, node)
      return { ops: [check(id)], outcome: error === null ? { id } : { error } }
    }
    if (missing !== undefined) throw noDependency(missing)
    const ops = [...record.after.map(check), submit(paths, id, encodeRecord(plan.record)), ...plan.ops]
    return { ops, outcome: { id }, adds: task }
  } catch (error) {
    return { ops: [], outcome: { error } }
  }
}

/** Tries the transaction once. Resolves with false if it was not applied, and never will be. */
export async function commitShares(
  { client }: QueueContext,
  paths: QueuePaths,
  shares: readonly Share[],
): Promise<boolean> {
  const ops = shares.flatMap(({ ops }) => ops)
  const sizeOf = (op: Op): number => OP_BYTES + op.path.length + ((op as { data?: Uint8Array }).data?.length ?? 0)
  if (ops.reduce((sum, op) => sum + sizeOf(op), 0) > BYTES_MAX) return false
  try {
    needBuckets(
      client,
      ops.flatMap(({ op, path }) => (op === 'create' ? path : [])),
    )
    if (ops.length > 0) await client.multi(ops)
    return true
  } catch (error) {
    if (hasCode(error, 'ConnectionLoss')) await settleOutcome(client, paths.root).catch(rethrowAsUncertain)
    else if (failedOp(error) === null && !hasCode(error, 'QuotaExceeded', 'TooLarge')) throw error
  }
  // One task of ours shows that the whole transaction was applied, and only its reply was lost.
  const added = shares.flatMap(({ adds }) => adds ?? [])
  const nodes = added.map(({ id }) => paths.record(id))
  let isApplied = false
  await readNodes(client, nodes, (at, node) => {
    isApplied ||= isSameCall(readRecord(node?.data ?? null), (added[at] as GuardedTask).record)
  })
  return isApplied
}
