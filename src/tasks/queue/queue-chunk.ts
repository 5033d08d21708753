import type { QueueContext } from '../queue-context.ts'
import type { TaskMap } from '../task-types.ts'
import { TaskQueue, type TaskQueueOptions } from './task-queue.ts'

export { dispatch } from '../dispatcher/page-dispatcher.ts'

// All of the queue's code that a page loads on first use. It is one module, so that a page that has
// loaded it needs nothing more later, when the site may have been deployed again.

export const openQueue = <M extends TaskMap<M>>(
  context: QueueContext,
  name: string,
  options: TaskQueueOptions<M>,
): TaskQueue<M> => new TaskQueue<M>(context, name, options)
