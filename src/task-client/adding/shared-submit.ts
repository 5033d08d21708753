// Adds several tasks with their conditions in one transaction, with the outcomes that
// `submitGuarded` would give them one after the other. No two may have the same id or key.
import type { Op, ZnodeClient } from '../../client/api.ts'
import { settleOutcome, untilAnswered } from '../../client/retrying/retry.ts'
import { readNode } from '../../task-model/nodes.ts'
import { nullOn } from '../../task-model/null-on.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { encodeRecord } from '../../task-model/records/task-record.ts'
import { submit } from '../../task-model/transitions.ts'
import { commitTasks } from './commit-tasks.ts'
import { planKey } from './deduplication.ts'
import { type GuardedTask, joinSameId, noDependency } from './guarded-submit.ts'
import { checkSameCall } from './known-id.ts'

/** The most bytes in a transaction, and what an operation takes besides its path and data. */
const BYTES_MAX: number = 768 * 1024
const OP_BYTES = 64

/** One task's part of the transaction. */
interface Share<T> {
  readonly task: T
  readonly ops: readonly Op[]
  /** The outcome of its call, if the transaction succeeds. */
  readonly outcome: { readonly id: string } | { readonly error: unknown }
  /** True if the operations add the task. */
  readonly isNew?: boolean
}

/** Resolves with the first of these tasks that does not exist, even after a `sync`. */
async function firstMissing(
  client: ZnodeClient,
  paths: QueuePaths,
  ids: readonly string[],
): Promise<string | undefined> {
  const stat = (id: string) => untilAnswered(client, () => client.exists(paths.record(id)))
  const find = async () => ids[(await Promise.all(ids.map(stat))).indexOf(null)]
  return (await find()) && settleOutcome(client, paths.root).then(find)
}

/** Reads the task's conditions, so that a duplicate or a refusal does not fail the transaction. */
export async function planShare<T extends GuardedTask>(
  context: QueueContext,
  paths: QueuePaths,
  task: T,
): Promise<Share<T>> {
  const { id, record, dedup } = task
  const check = (one: string): Op => ({ op: 'check', path: paths.record(one), version: -1 })
  const ops: Op[] = []
  try {
    const [node, missing, plan] = await Promise.all([
      readNode(context.client, paths.record(id)),
      firstMissing(context.client, paths, record.after),
      dedup === null ? { ops: [], record } : planKey(context, paths, task, dedup),
    ])
    if ('join' in plan) {
      if (node !== null) await checkSameCall(context.client, paths, task, node)
      return { task, ops, outcome: { id: plan.join } }
    }
    if (node !== null) {
      // The outcome for a duplicate, even a refusal, only holds while the other task exists.
      ops.push(check(id))
      return { task, ops, outcome: { id: await joinSameId(context.client, paths, task, node) } }
    }
    if (missing !== undefined) throw noDependency(missing)
    ops.push(...record.after.map(check), submit(paths, id, encodeRecord(plan.record)), ...plan.ops)
    return { task, ops, outcome: { id }, isNew: true }
  } catch (error) {
    return { task, ops, outcome: { error } }
  }
}

/** Commits the transaction. Resolves with false if it was not applied, and never will be. */
export async function commitShares(
  client: ZnodeClient,
  paths: QueuePaths,
  shares: readonly Share<GuardedTask>[],
): Promise<boolean> {
  const ops = shares.flatMap(({ ops }) => ops)
  const sizeOf = (op: Op): number => OP_BYTES + op.path.length + ((op as { data?: Uint8Array }).data?.length ?? 0)
  if (ops.reduce((sum, op) => sum + sizeOf(op), 0) > BYTES_MAX) return false
  const added = shares.filter(({ isNew }) => isNew).map(({ task }) => task)
  if (ops.length === 0) return true
  const isApplied = commitTasks(client, paths, ops, added).then((refusal) => refusal === null)
  // A part of the tasks may still fit.
  return (await isApplied.catch(nullOn('QuotaExceeded', 'TooLarge'))) ?? false
}
