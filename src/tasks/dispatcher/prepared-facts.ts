import { equalBytes, utf8 } from '../../base/bytes.ts'
import type { PreparedChange } from '../../base/prepared-change.ts'
import type { QueuePaths, QueuePlace, Speculation } from '../queue-paths.ts'
import { readRecord } from '../records/task-record.ts'
import { readWorker } from '../records/worker-record.ts'
import { doneFacts, factsOf } from '../task-facts.ts'
import { isPrefetched } from '../transitions.ts'
import type { DispatcherState } from './state.ts'

/** Every record of a completed task begins so, after four bytes with the length of its header. */
const DONE = utf8('{"v":1,"state":"done",')
const HEADER_AT = 4

/**
 * Keeps a dispatcher's state up to date from the changes of its queue, in their order and almost
 * without reads.
 */
export class PreparedFacts {
  readonly #paths: QueuePaths
  readonly #state: DispatcherState
  /** Called with the time of the latest change. */
  readonly #sawTime: (time: number) => void
  /** How many reads are under way. `#changedAt` only gets entries while there are any. */
  #reading = 0
  #serial = 0
  /** The latest deletion of a lease. */
  #consumed: PreparedChange | null = null
  /** By path: the serial number of its latest change. */
  readonly #changedAt = new Map<string, number>()

  constructor(paths: QueuePaths, state: DispatcherState, sawTime: (time: number) => void) {
    this.#paths = paths
    this.#state = state
    this.#sawTime = sawTime
  }

  /**
   * Takes the changes in. Returns the others: those of tasks that say too little, so that the
   * record must be read, and those that are not about a task, a lease or a worker.
   */
  learn(changes: readonly PreparedChange[]): readonly PreparedChange[] {
    const last = changes.at(-1)
    if (last !== undefined) this.#sawTime(last.time)
    const others: PreparedChange[] = []
    for (let at = 0; at < changes.length; at++) {
      const change = changes[at] as PreparedChange
      if (isUndone(change, changes[at + 1])) at++
      else {
        if (this.#reading > 0) this.#changedAt.set(change.path, ++this.#serial)
        if (!this.#takeChange(change, this.#paths.parse(change.path))) others.push(change)
      }
    }
    return others
  }

  #takeChange(change: PreparedChange, place: QueuePlace): boolean {
    const isGone = change.kind === 'delete'
    switch (place.kind) {
      case 'record':
        if (!isGone) return this.#takeRecord(place.id, change)
        // Another task has got the id since, or this server does not tell the zxid of a change.
        if ((this.#state.factsOf(place.id)?.czxid ?? 0) > change.zxid) return false
        this.#state.noRecord(place.id)
        return true
      case 'lease':
        if (isGone) {
          this.#consumed = change
          this.#state.leaseGone(place)
        } else if (change.kind === 'create') this.#state.lease(place, isPrefetched(change.data))
        else this.#state.leaseStarted(place)
        return true
      case 'speculation':
        if (isGone) this.#speculationGone(place, change)
        return true
      case 'worker':
        if (isGone) this.#state.workerGone(place.wid)
        else this.#state.worker(place.wid, readWorker(change.data), change.version)
        return true
      case 'mailbox':
        if (isGone) this.#state.mailboxGone(place.wid)
        return true
      default:
        return false
    }
  }

  /** A speculative run that wins deletes the lease and its own node in one transaction. */
  #speculationGone(speculation: Speculation, { zxid }: PreparedChange): void {
    const { wid, id, attempt } = speculation.lease
    const hasWon =
      zxid > 0 && this.#consumed?.zxid === zxid && this.#consumed.path === this.#paths.lease(wid, id, attempt)
    this.#state.speculations.gone(speculation)
    // The loser may have fallen silent, and would otherwise get the next task.
    if (hasWon) this.#state.workerUnresponsive(wid)
  }

  /** False: the task is not known here, and this change does not say when it was created. */
  #takeRecord(id: string, { kind, data, version, zxid, time }: PreparedChange): boolean {
    const known = this.#state.factsOf(id)
    // A newer version was read when the term began.
    if (known !== null && known.mzxid > zxid) return true
    const created = kind === 'create' ? { czxid: zxid, ctime: time } : known
    if (created === null) return false
    const { czxid, ctime } = created
    const stat = { czxid, ctime, mzxid: zxid, mtime: time, version, dataLength: data?.length ?? 0 }
    if (known !== null && known.version + 1 === version && isDone(data)) {
      this.#state.record(doneFacts(known, stat))
      return true
    }
    const record = readRecord(data)
    if (record === null) this.#state.noRecord(id)
    else this.#state.record(factsOf(id, record, stat))
    return true
  }

  /**
   * Reads one node and passes the result to `take`, unless a change of the node has come since the
   * read began: that is newer.
   */
  async read<T>(path: string, read: () => Promise<T>, take: (found: T) => void): Promise<void> {
    const since = this.#serial
    this.#reading++
    try {
      const found = await read()
      if ((this.#changedAt.get(path) ?? 0) <= since) take(found)
    } finally {
      if (--this.#reading === 0) this.#changedAt.clear()
    }
  }
}

/** Transactions create and delete a node to prove that it did not exist. */
const isUndone = (change: PreparedChange, next: PreparedChange | undefined): boolean =>
  change.kind === 'create' && next?.kind === 'delete' && next.zxid === change.zxid && next.path === change.path

const isDone = (data: Uint8Array | null): boolean =>
  data !== null && equalBytes(data.subarray(HEADER_AT, HEADER_AT + DONE.length), DONE)
