import type { QueueContext } from '../task-model/queue-context.ts'
import type { QueuePaths } from '../task-model/queue-paths.ts'
import type { WorkerPace } from '../task-model/records/worker-record.ts'
import type { Schemas } from '../task-model/schemas.ts'
import type { WorkerOptions } from '../task-model/task-types.ts'
import type { ValueLimit } from '../task-model/values/outgoing.ts'
import type { BlamePlan } from './blame.ts'
import type { GroupCommit } from './group-commit.ts'
import type { PaceSample } from './pace-meter.ts'
import type { RunLease } from './run-lease.ts'
import type { RunLife } from './run-life.ts'
import type { RunRight } from './run-right.ts'
import type { Slots } from './slots.ts'

/** What all runs of a worker share. */
export interface RunPlan extends BlamePlan {
  readonly valueLimit: ValueLimit
  /** Called after a successful run. */
  readonly onResult: (times: PaceSample) => void
  readonly onError?: WorkerOptions['onError'] | undefined
  readonly slots: Slots
  /**
   * The worker's time-limited permission to start prefetched and speculative runs. Pausing the
   * queue revokes it.
   */
  readonly right: RunRight
  /** Merges the transactions of concurrent runs. */
  readonly commits: GroupCommit
  /** Calls `act` in a later turn of the event loop. */
  readonly nextTurn: (act: () => void) => void
  readonly schemas: Schemas
  readonly pace: () => WorkerPace | undefined
  /**
   * True if the worker is closing. The code `Closing` does not imply that: it is also used when the
   * page is hidden or frozen, and the worker then resumes later.
   */
  readonly isClosing: () => boolean
}

/** What the steps of one run share. */
export interface RunParts {
  readonly queue: QueueContext
  readonly paths: QueuePaths
  readonly plan: RunPlan
  readonly life: RunLife
  readonly lease: RunLease
  /** True if the run duplicates a late run of another worker, and competes for that run's lease. */
  readonly isSpeculative: boolean
}
