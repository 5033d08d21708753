import { hasCode } from '../../base/errors.ts'
import { warnOnce } from '../../client/known-options.ts'
import type { Replica } from '../../replica/replica.ts'
import { LeadersDispatcher } from '../../task-dispatcher/leaders-dispatcher.ts'
import { DISPATCHER_LOCK } from '../../task-dispatcher/page-dispatcher.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'

/**
 * The dispatcher of a standalone gateway. It runs only while clients use queues, which they show by
 * waiting for the dispatcher lock. So other ZooKeeper clients see no extra session, and no task
 * expires in a backup that was opened for reading.
 */
export class StandaloneDispatcher {
  readonly #dispatcher: LeadersDispatcher
  /** Null while the replica does not lead. */
  #replica: Replica | null = null
  #isWanted = false

  constructor(context: Omit<QueueContext, 'client' | 'page'>) {
    // The gateway has no identity, but the client that takes over may have the one that an ACL names.
    const onFailure = (error: unknown): void => {
      if (!hasCode(error, 'NoAuth')) return
      warnOnce(`an ACL locks the gateway out of a queue, so a client dispatches all tasks: ${error.message}`)
      this.#dispatcher.stop()
    }
    this.#dispatcher = new LeadersDispatcher({ ...context, onFailure })
  }

  start(replica: Replica): void {
    this.#replica = replica
    this.update()
  }

  stop(): void {
    this.#replica = null
    this.update()
  }

  /** To be called when the tree has changed. */
  update(): void {
    const replica = this.#replica
    const isWanted = replica !== null && (replica.nodeAt(DISPATCHER_LOCK)?.stat.numChildren ?? 0) > 0
    if (isWanted === this.#isWanted) return
    this.#isWanted = isWanted
    if (isWanted) this.#dispatcher.start(replica)
    else this.#dispatcher.stop()
  }
}
