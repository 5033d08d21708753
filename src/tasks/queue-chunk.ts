import type { QueueContext } from './queue-context.ts'
import { TaskQueue, type TaskQueueOptions } from './task-queue.ts'
import type { TaskMap } from './task-types.ts'

// The entry point of the queue's code, which a page loads with a dynamic `import()` on first use.
// Its optional parts are further chunks (extras.ts).

export const openQueue = <M extends TaskMap<M>>(
  context: QueueContext,
  name: string,
  options: TaskQueueOptions<M>,
): TaskQueue<M> => new TaskQueue<M>(context, name, options)
