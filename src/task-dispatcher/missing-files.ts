import { decodeRecord, recordPath } from '../files/records.ts'
import type { DispatcherContext } from '../task-model/queue-context.ts'
import { isGuest } from '../task-model/records/unfit.ts'
import type { TaskFacts } from '../task-model/task-facts.ts'
import type { WorkerLoad } from './choose-worker.ts'
import type { TaskIndex } from './task-index.ts'

/** The bytes of a task's input, and of its job's `shared`, of which a worker is no holder. */
export interface Missing {
  readonly input: number
  readonly shared: number
}

export type MissingAt = (worker: WorkerLoad) => Missing

const NOTHING: Missing = { input: 0, shared: 0 }

/** Reads the holders of a task's files from their records. A guest holds no files. */
export function missingFiles(task: TaskFacts, tasks: TaskIndex, nodeAt: DispatcherContext['nodeAt']): MissingAt {
  const ofJob = task.job === undefined ? undefined : tasks.get(task.job)?.files
  if (task.files === undefined && ofJob === undefined) return () => NOTHING
  const bytesAt = (files: TaskFacts['files'] = []): ((browser: string) => number) => {
    const holders = files.map(({ id }) => decodeRecord(nodeAt?.(recordPath(id))?.data ?? null)?.holders)
    return (browser) => files.reduce((sum, { size }, at) => sum + (holders[at]?.includes(browser) ? 0 : size), 0)
  }
  const input = bytesAt(task.files)
  const shared = bytesAt(ofJob)
  return (worker) => {
    const browser = isGuest(worker) ? '' : (worker.browser ?? '')
    return { input: input(browser), shared: shared(browser) }
  }
}
