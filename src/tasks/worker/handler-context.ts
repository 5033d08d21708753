import type { Op, Stat } from '../../client/api.ts'
import type { TaskContext } from '../task-types.ts'
import type { RunContext } from './attempt.ts'
import type { RunEnding } from './run-ending.ts'
import type { RunJournal } from './run-journal.ts'

/**
 * The part of a handler's context that follows from its lease. `path` and `stat` are those
 * of its lease. What the handler wants committed with its result is added to `also`.
 */
export function handlerContext(
  { id, attempt, worker }: Pick<TaskContext, 'id' | 'attempt' | 'worker'>,
  path: string,
  { czxid, version }: Pick<Stat, 'czxid' | 'version'>,
  ending: RunEnding,
  journal: RunJournal,
  also: Op[],
): RunContext {
  return {
    id,
    attempt,
    worker,
    get signal(): AbortSignal {
      return ending.signal
    },
    token: { zxid: czxid, path, version },
    guard: (): Op => ({ op: 'check', path, version: -1 }),
    saveCheckpoint: (state: unknown) => journal.save(state),
    progress: (value: unknown) => journal.progress(value),
    log: (line: string) => journal.log(line),
    alsoCommit: (ops: readonly Op[]) => {
      // Copied here, so that an operation that cannot be read makes the handler fail.
      const copies = ops.map((op) => ({ ...op }))
      // The completion deletes the lease, which checks the same. After that, a check of the lease
      // would always fail.
      also.push(...copies.filter((op) => op.op !== 'check' || op.path !== path))
    },
  }
}
