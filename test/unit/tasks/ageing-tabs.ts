import { removeUnused } from '../../../src/files/maintenance.ts'
import type { Dispatcher } from '../../../src/task-dispatcher/dispatcher.ts'
import { taskIds } from '../../../src/task-model/job-nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { type FilePage, FileQueueTabs } from './file-queue-tabs.ts'

export const DAY = 86_400_000

/** Lets handlers wait until a test calls `resolve`. */
export class Gate {
  resolve = (): void => undefined
  readonly promise = new Promise<void>((resolve) => {
    this.resolve = resolve
  })
}

/** Pages between whose visits days pass. */
export class AgeingTabs extends FileQueueTabs {
  override isInLeadersProcess = true
  #dispatcher: Dispatcher | undefined

  /** Starts a new dispatcher so many days later, and lets its retention settle. */
  async visitAfter(days: number): Promise<void> {
    if (this.#dispatcher !== undefined) await this.until(this.#dispatcher.stop())
    this.server.wall += days * DAY
    this.#dispatcher = (await this.dispatch({}, 10_000, true)).dispatcher
    await this.settle()
  }

  settle(): Promise<void> {
    return this.pass(25_000, 500)
  }

  /** Resolves with the ids of all stored items and batches of the jobs that have had this id. */
  partsOf({ tab }: FilePage, job: string): Promise<string[]> {
    return this.until(taskIds(tab.client, new QueuePaths('q'), `${job}:`))
  }

  /** Resolves with the number of files that remain after the browser's cleanup. */
  async countFiles({ tab }: FilePage): Promise<number> {
    const { store } = this.browser
    await this.until(removeUnused(tab.client, store, [...store.files.keys()]))
    return this.held
  }
}
