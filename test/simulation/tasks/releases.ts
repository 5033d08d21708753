import type { PreparedChange } from '../../../src/base/prepared-change.ts'
import { Client } from '../../../src/client/client.ts'
import { Dispatcher } from '../../../src/tasks/dispatcher/dispatcher.ts'
import { watchQueues } from '../../../src/tasks/dispatcher/watch-queues.ts'
import { TaskQueue } from '../../../src/tasks/queue/task-queue.ts'
import type { DispatcherContext } from '../../../src/tasks/queue-context.ts'

/** The code of a tab. */
export interface Release {
  readonly Client: Pick<typeof Client, 'connect'>
  readonly Dispatcher: typeof Dispatcher
  readonly TaskQueue: typeof TaskQueue
  readonly watchQueues: typeof watchQueues
  /** What a replica of this release would tell its dispatcher, of what today's replica tells. */
  told(changes: readonly PreparedChange[]): readonly PreparedChange[]
}

export const TODAY: Release = { Client, Dispatcher, TaskQueue, watchQueues, told: (changes) => changes }

// Not a literal, because it has no types.
const path = '../fixtures/released-tasks/tasks.js'
/** An earlier release, which scripts/released-tasks.ts has built. */
export const EARLIER: Release = {
  ...(await import(path)),
  // Its dispatcher watches by itself.
  watchQueues: (context) => context as DispatcherContext,
  // Its replica tells only changes. Its dispatcher would take a missing node for one that exists.
  told: (changes) => changes.filter(({ kind }) => kind !== 'missing'),
}
