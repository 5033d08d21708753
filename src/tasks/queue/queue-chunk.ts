import type { QueueContext } from '../queue-context.ts'
import type { TaskMap } from '../task-types.ts'
import { TaskQueue, type TaskQueueOptions } from './task-queue.ts'

export { dispatch } from '../dispatcher/page-dispatcher.ts'

// The entry point of the queue's code, which a page loads with a dynamic `import()` on first use.
// All of it is bundled into one file (a *chunk*), so that the page needs no further code later,
// when a new deployment may have replaced the files.

export const openQueue = <M extends TaskMap<M>>(
  context: QueueContext,
  name: string,
  options: TaskQueueOptions<M>,
): TaskQueue<M> => new TaskQueue<M>(context, name, options)
