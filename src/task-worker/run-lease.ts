import { swallow } from '../base/debug.ts'
import { hasCode } from '../base/errors.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { Stat, ZnodeClient } from '../client/api.ts'
import type { NodeData } from '../client/retrying/nodes.ts'
import { untilAnswered, untilConnected } from '../client/retrying/retry.ts'
import { readNode } from '../task-model/nodes.ts'
import type { QueuePaths, TaskLease } from '../task-model/queue-paths.ts'
import { isTerminal, readRecord, type TaskRecord } from '../task-model/records/task-record.ts'
import * as transitions from '../task-model/transitions.ts'
import type { GroupCommit } from './group-commit.ts'
import { type RunLife, runEnded } from './run-life.ts'
import type { QueuedRun } from './runners/executor.ts'

/** Decodes a task's znode. Returns null if the task has ended, or does not exist. */
export function unfinishedTask(node: NodeData | null): { readonly record: TaskRecord; readonly stat: Stat } | null {
  const record = readRecord(node?.data ?? null)
  return node === null || record === null || isTerminal(record) ? null : { record, stat: node.stat }
}

/**
 * A run's side of its *lease*, the znode that assigns the attempt to a worker. The dispatcher writes
 * to the lease to request a stop. A prefetched run writes to it when it starts (the *start marker*),
 * so that the dispatcher no longer takes it back.
 */
export class RunLease {
  readonly address: TaskLease
  readonly path: string
  /** True until a prefetched run writes its start marker, or knows that its handler will not start. */
  needsMarker = false
  /** Resolves with the start marker's zxid, or with 0 if it was refused. Null until it is written. */
  marker: Promise<Zxid> | null = null
  /** Set while the run checks whether a change of the lease was a stop request. */
  checkingStop: Promise<void> | null = null
  readonly queued: QueuedRun = { isHandedOver: false, begin: () => this.writeMarker(), times: {} }
  readonly #client: ZnodeClient
  readonly #paths: QueuePaths
  readonly #commits: GroupCommit
  readonly #life: RunLife

  constructor(client: ZnodeClient, paths: QueuePaths, commits: GroupCommit, lease: TaskLease, life: RunLife) {
    this.address = lease
    this.path = paths.lease(lease.wid, lease.id, lease.attempt)
    this.#client = client
    this.#paths = paths
    this.#commits = commits
    this.#life = life
  }

  writeMarker(): void {
    if (!this.needsMarker) return
    this.needsMarker = false
    const write = () => this.#commits.commit(transitions.start(this.#paths, this.address))
    this.marker = untilAnswered(this.#client, write).then(
      ([result]) => (result?.op === 'setData' ? result.stat.mzxid : ZXID_NONE),
      // The dispatcher has stopped the lease or taken it back, which the watch reports.
      () => ZXID_NONE,
    )
  }

  /** Answers the dispatcher's request: requeues the task, unless its handler may have started. */
  wantedBack(isRetriedInPlace: boolean): void {
    // A task that is retried in place has started, so the full disk must have refused its marker.
    // A requeue would write the input again.
    if (isRetriedInPlace && this.marker === null) this.needsMarker = true
    if (isRetriedInPlace || this.queued.isHandedOver) this.writeMarker()
    else if (this.marker === null) this.#life.stop('Closing')
  }

  /** Handles a write to the lease. It is a stop request, unless it was the start marker. */
  changed(zxid: Zxid): void {
    if (this.marker === null) return this.#life.stop('Cancelled')
    const checking = this.marker
      .then(async (own) => {
        // If either zxid is unknown, only the lease's data can tell.
        if (own === ZXID_NONE || zxid <= ZXID_NONE) await this.checkStop()
        else if (zxid !== own) this.#life.stop('Cancelled')
      })
      // If the read fails, the session is over, which ends the run, too.
      .catch(swallow())
      .then(() => {
        if (this.checkingStop === checking) this.checkingStop = null
      })
    this.checkingStop = checking
  }

  /** Reads the lease, and stops the run if the dispatcher has requested that. */
  async checkStop(): Promise<void> {
    const lease = await readNode(this.#client, this.path)
    if (transitions.isStopped(lease?.data)) this.#life.stop('Cancelled')
  }

  /** Changes the task's record. Rejects if the run is not active, or has lost the lease. */
  async updateTask(change: (record: TaskRecord) => TaskRecord): Promise<void> {
    for (;;) {
      const task = unfinishedTask(await readNode(this.#client, this.#paths.record(this.address.id)))
      if (!this.#life.isActive) throw this.#life.signal.reason
      if (task === null) throw runEnded('Cancelled')
      try {
        await this.#client.multi(transitions.report(this.#paths, this.address, task.stat.version, change(task.record)))
        return
      } catch (error) {
        const refused = transitions.failedOp(error)
        if (refused?.index === 0) throw runEnded('LeaseLost')
        if (hasCode(error, 'ConnectionLoss')) await untilConnected(this.#client)
        else if (refused?.code !== 'BadVersion') throw error
      }
    }
  }
}
