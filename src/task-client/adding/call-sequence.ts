/*
 * Keeps the tasks of a keeper in the order of its calls. The dispatcher runs an ordered group in
 * the order in which its tasks were stored. So every call takes a place in its group's FIFO when it
 * is made, and in an ordered group it keeps that place until its task is stored or the call has
 * failed. Whether the group is ordered is only known later, when the configuration has been read.
 */

import { unlessAborted } from '../../client/abort.ts'
import { inKnownSession, unlessRefused } from '../../client/retrying/after-stop.ts'
import { writeInOrder } from '../../client/retrying/call-order.ts'
import { scopeOf } from '../../client/scope.ts'
import { getOrAdd } from '../../task-model/get-or-add.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { limitsOf, type QueueConfig } from '../../task-model/records/queue-config.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import type { NewestTasks } from './deduplication.ts'
import { Submitter } from './submitter.ts'
import { type Turn, WriteOrder } from './write-order.ts'

/**
 * The calls that add to a queue between two calls of `queue.delete`. Each period has its own FIFO
 * of the queue, or a slow call would join it behind calls that wait for the deletion, which waits
 * for it.
 */
class Period {
  #unfinished = 0
  #onFinished: (() => void) | undefined

  /** Counts a call, which must later call `leave` once. */
  enter(): void {
    this.#unfinished++
  }

  readonly leave = (): void => {
    if (--this.#unfinished === 0) this.#onFinished?.()
  }

  /** Resolves when all calls have left. No call may enter afterwards. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#onFinished = resolve
      if (this.#unfinished === 0) resolve()
    })
  }
}

/** All objects of a keeper for one queue share this. */
export interface CallSequence {
  readonly submitter: Submitter
  readonly turns: WriteOrder
  /** The latest unfinished call with each id and with each deduplication key. */
  readonly latest: Map<string, AddCall>
  /** The unfinished `map` calls, by their ids as `after` has them. The promises never reject. */
  readonly openingJobs: Map<string, Promise<unknown>>
  /** The unfinished changes by task id. A change of many tasks is listed under ANY_TASK. */
  readonly changes: Map<string, Promise<unknown>>
  /** By job id, the unfinished cancellations and deletions. Later `map` calls wait for them. */
  readonly endingJobs: Map<string, Promise<unknown>>
  /** By job id, the `map` calls that still have their places. Later changes wait for them. */
  readonly startingJobs: Map<string, Promise<unknown>>
  /** The number of tasks and schedules so far. It gives each record its position in call order. */
  calls: number
  /** How often this keeper has configured or deleted the queue, which outdates cached limits. */
  configurations: number
  /** Resolves when the unfinished `queue.delete` calls have settled. Null if there is none. */
  deleting: Promise<unknown> | null
  period: Period
}

const sequencesByQueue = (): Map<string, CallSequence> => new Map()
const ANY_TASK = ''

export const callSequenceOf = (context: QueueContext, paths: QueuePaths): CallSequence =>
  getOrAdd(scopeOf(context.client).keeper.part(sequencesByQueue), paths.name, () => {
    const submitter = new Submitter(context, paths)
    return {
      submitter,
      turns: new WriteOrder(() => submitter.flush()),
      latest: new Map(),
      openingJobs: new Map(),
      changes: new Map(),
      endingJobs: new Map(),
      startingJobs: new Map(),
      calls: 0,
      configurations: 0,
      deleting: null,
      period: new Period(),
    }
  })

/** Lets a later `queue.delete` wait until this call has settled. */
export function noteAdding({ period }: CallSequence, adding: Promise<unknown>): void {
  period.enter()
  adding.then(period.leave, period.leave)
}

/** Lists `call` under `key` until it and the earlier calls with that key have settled. */
export function noteUnfinished(calls: Map<string, Promise<unknown>>, key: string, call: Promise<unknown>): void {
  const settled = Promise.allSettled([calls.get(key), call]).then(() => {
    if (calls.get(key) === settled) calls.delete(key)
  })
  calls.set(key, settled)
}

/** Runs `queue.delete` when the earlier calls that add have settled. Later calls wait for it. */
export function deleteInOrder<T>(context: QueueContext, paths: QueuePaths, remove: () => Promise<T>): Promise<T> {
  const sequence = callSequenceOf(context, paths)
  const added = sequence.period.close()
  sequence.period = new Period()
  const deleted = writeInOrder(context, paths.root, () => added.then(unlessRefused(context, remove))).finally(() => {
    sequence.configurations++
  })
  const settled = Promise.allSettled([sequence.deleting, deleted]).then(() => {
    if (sequence.deleting === settled) sequence.deleting = null
  })
  sequence.deleting = settled
  return deleted
}

/** Wraps a step of the current call, so that it waits for the keeper's earlier `queue.delete`. */
export function afterDeletion<T>(
  context: QueueContext,
  { deleting }: CallSequence,
  step: () => Promise<T>,
): () => Promise<T> {
  if (deleting === null) return step
  const start = unlessRefused(context, step)
  return () => deleting.then(start)
}

/** Runs a change of a stored task after the keeper's earlier calls that add or change that task. */
export function changeTask<T>(
  context: QueueContext,
  paths: QueuePaths,
  id: string,
  change: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const { changes, latest } = callSequenceOf(context, paths)
  const earlier = [latest.get(id)?.ended ?? [], changes.get(ANY_TASK) ?? []].flat()
  const changing = writeInOrder(context, paths.record(id), () => afterAll(earlier, change), { signal })
  noteUnfinished(changes, id, changing)
  return changing
}

/** Like `changeTask`, for a change that may concern any task. It must not call `changeTask`. */
export function changeTasks<T>(context: QueueContext, paths: QueuePaths, change: () => Promise<T>): Promise<T> {
  const { changes } = callSequenceOf(context, paths)
  const earlier = [...changes.values()]
  const changing = inKnownSession(context, 'write', () => afterAll(earlier, change))
  noteUnfinished(changes, ANY_TASK, changing)
  return changing
}

const afterAll = <T>(earlier: readonly Promise<unknown>[], change: () => Promise<T>): Promise<T> =>
  earlier.length === 0 ? change() : Promise.all(earlier).then(change)

interface CallTerms {
  /** The id, if the caller has given one. */
  readonly id: string | undefined
  /** True if the task can share a transaction with others outside an ordered group. */
  readonly isBatched: boolean
  /** In an ordered group, only its files keep a task from that. */
  readonly hasFiles: boolean
  /** True if the call must first store files, or wait for other entries of `addAll`. */
  readonly isSlow: boolean
}

/**
 * The position of one `add` call among the others.
 *
 * A call is *held* if its group is ordered. It then leaves the queue's FIFO, so that other groups
 * do not wait for it. A later call that mentions its id or its key is held too, because it relies
 * on that task being stored first. So is a call that could overtake one that its `after` names.
 */
export class AddCall {
  /** All overlapping calls with one key share this object. */
  readonly newest: NewestTasks
  readonly #sequence: CallSequence
  readonly #period: Period
  readonly #group: string
  readonly #terms: CallTerms
  readonly #inGroup: Turn
  #inQueue: Turn | null
  /** The unfinished earlier calls with this call's id or key, or with an id in its `after`. */
  #earlier: readonly AddCall[]
  /** The unfinished earlier calls in its `after` with which it does not share the queue's FIFO. */
  #slowDependencies: readonly AddCall[]
  /** The unfinished `map` calls in its `after`, and the unfinished changes of its own task. */
  readonly #otherCalls: readonly Promise<unknown>[]
  #isHeld: boolean | undefined
  #hasEnded = false
  /** Resolves when this call and its `#earlier` have ended. It needs an id or a key. */
  readonly ended: Promise<unknown> | undefined
  #end: (() => void) | undefined

  constructor(sequence: CallSequence, { group, dedup, after }: TaskRecord, terms: CallTerms) {
    const { turns, latest, openingJobs, changes, period } = sequence
    this.#sequence = sequence
    this.#period = period
    period.enter()
    this.#group = group
    this.#terms = terms
    this.#inGroup = turns.take(group, { isBatched: !terms.hasFiles })
    this.#inQueue = terms.isSlow ? null : turns.take(period, terms)
    // No id contains a space, so ids and keys cannot collide.
    const key = `key ${dedup}`
    const names = [terms.id ?? [], dedup === '' ? [] : key].flat()
    this.newest = latest.get(key)?.newest ?? {}
    this.#earlier = [...names, ...after].flatMap((name) => latest.get(name) ?? [])
    this.#slowDependencies = after
      .flatMap((id) => latest.get(id) ?? [])
      .filter((call) => terms.hasFiles || call.#terms.isSlow)
    const ownChanges = terms.id === undefined ? undefined : changes.get(terms.id)
    this.#otherCalls = after.flatMap((id) => openingJobs.get(id) ?? []).concat(ownChanges ?? [])
    if (names.length === 0) return
    for (const name of names) latest.set(name, this)
    const own = new Promise<void>((resolve) => {
      this.#end = resolve
    })
    this.ended = Promise.all([own, this.#untilEarlierEnd()]).then(() => {
      this.#earlier = []
      this.#slowDependencies = []
      for (const name of names) if (latest.get(name) === this) latest.delete(name)
    })
  }

  #untilEarlierEnd(): Promise<unknown> {
    return Promise.all([...this.#earlier.map((call) => call.ended), ...this.#otherCalls])
  }

  #isHeldBy(config: QueueConfig): boolean {
    this.#isHeld ??=
      limitsOf(config, this.#group).ordered === true ||
      this.#otherCalls.length > 0 ||
      this.#slowDependencies.some((call) => !call.#hasEnded) ||
      this.#earlier.some((call) => call.#isHeldBy(config))
    return this.#isHeld
  }

  /**
   * If the call is held, waits for the earlier calls on which it relies. Resolves with its turn in
   * its group if that is ordered, and otherwise with null.
   */
  async turnInGroup(config: QueueConfig, signal: AbortSignal | undefined): Promise<Turn | null> {
    const isOrdered = limitsOf(config, this.#group).ordered === true
    if (isOrdered || this.#isHeldBy(config)) {
      this.#isHeld = true
      this.#inQueue?.end()
      this.#inQueue = null
      if (this.#earlier.length + this.#otherCalls.length > 0) await unlessAborted(this.#untilEarlierEnd(), signal)
    }
    return isOrdered ? this.#inGroup : null
  }

  /** Returns the call's turn in the queue's FIFO. A slow or held call joins that FIFO only now. */
  turnInQueue(): Turn {
    this.#inQueue ??= this.#sequence.turns.take(this.#period, this.#terms)
    return this.#inQueue
  }

  /** Must be called once the task is stored, or the call has failed. */
  end(): void {
    this.#hasEnded = true
    this.#inGroup.end()
    this.#inQueue?.end()
    this.#end?.()
    this.#period.leave()
  }
}
