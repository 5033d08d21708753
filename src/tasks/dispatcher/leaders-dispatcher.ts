import type { PreparedListener } from '../../base/prepared-change.ts'
import { Client } from '../../client/client.ts'
import type { FramePipe } from '../../client/frame-pipe.ts'
import { memoryPipe } from '../../client/memory-pipe.ts'
import { randomFraction } from '../../recipes/context.ts'
import type { AppliedNode, QueueContext } from '../queue-context.ts'
import { Dispatcher } from './dispatcher.ts'

/** Milliseconds after which another dispatcher follows one that has ended by itself. */
const RESTART_MS = 500

/** The replica in the same process. */
interface LeaderReplica {
  clientConnected(pipe: FramePipe, info: { readonly from: 'worker'; readonly address: '' }): boolean
  followPrepared(below: string, listener: PreparedListener): void
  nodeAt(path: string): AppliedNode | null
}

/**
 * The task dispatcher in the process of the ensemble's leader, which is a page's worker or a
 * server. It gets each change when the leader prepares it, so that a task is assigned within the
 * proposal that adds it. The dispatcher writes as an ordinary client of its own replica. When
 * another replica leads, the dispatcher in that process takes over.
 */
export class LeadersDispatcher {
  readonly #context: Omit<QueueContext, 'client' | 'page'>
  #stop: (() => Promise<void>) | null = null

  constructor(context: Omit<QueueContext, 'client' | 'page'>) {
    this.#context = context
  }

  /** To be called when the replica begins to lead. */
  start(replica: LeaderReplica): void {
    this.stop()
    const { clock, random } = this.#context
    const client = Client.connect(
      async () => {
        const [ownEnd, replicaEnd] = memoryPipe()
        replica.clientConnected(replicaEnd, { from: 'worker', address: '' })
        return ownEnd
      },
      { clock, random: () => randomFraction(random), keptByHost: true },
    )
    const followPrepared = replica.followPrepared.bind(replica)
    const nodeAt = replica.nodeAt.bind(replica)
    const dispatcher = new Dispatcher({ ...this.#context, client, followPrepared, nodeAt }, { depose: true })
    const stop = async (): Promise<void> => {
      await dispatcher.stop()
      await client.close()
    }
    this.#stop = stop
    // The dispatcher ends with its session. While this replica leads, another one follows after a
    // pause.
    void dispatcher.run().then(() => {
      if (this.#stop !== stop) return
      clock.after(RESTART_MS, () => {
        if (this.#stop === stop) this.start(replica)
      })
    })
  }

  /** To be called when the replica no longer leads. Idempotent. */
  stop(): void {
    this.#stop?.().catch(() => undefined)
    this.#stop = null
  }
}
