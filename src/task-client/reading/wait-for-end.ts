// Waits until a task has ended, by watching its *record*: the znode that has its state and result.
// It does not subscribe to the queue's view, which would send the page the changes of all tasks.

import type { KeeperError } from '../../base/errors.ts'
import type { ClientState, WatchEvent, ZnodeClient } from '../../client/api.ts'
import { dataOrNull } from '../../client/retrying/nodes.ts'
import { sessionEnd, sessionIsOver, untilAnswered } from '../../client/retrying/retry.ts'
import { scopeOf } from '../../client/scope.ts'
import { broughtBy } from '../../client/watch-node.ts'
import { limitWait, type WaitOptions } from '../../recipes/deadline.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { decodeRecord, isTerminal, readRecord, type TaskRecord } from '../../task-model/records/task-record.ts'
import { markAwaited } from './awaited.ts'
import { watchForStop } from './group-stops.ts'
import { warnWithoutWorker } from './no-worker-warning.ts'
import { reportOf } from './task-report.ts'

/**
 * What a wait is for. One for a `result` rejects if a failure in an ordered group stops the task,
 * and one for the `end` does not. A `background` wait is also hidden from `isAwaited`, and never
 * warns.
 */
type Purpose = 'result' | 'end' | 'background'

interface Wait {
  readonly onEvent: (event: WatchEvent) => void
  readonly onState: (state: ClientState) => void
}

/**
 * A session's waits, by the path of the task's record. They share one state listener and one watch
 * callback. So a watch that an earlier wait has left behind serves the next, and none is set twice.
 */
class Waits {
  readonly #byPath = new Map<string, Set<Wait>>()
  #isListening = false

  readonly onEvent = (event: WatchEvent): void => {
    for (const wait of [...(this.#byPath.get(event.path) ?? [])]) wait.onEvent(event)
  }

  add(client: ZnodeClient, path: string, wait: Wait): void {
    this.#byPath.set(path, (this.#byPath.get(path) ?? new Set<Wait>()).add(wait))
    if (this.#isListening) return
    this.#isListening = true
    client.onState(({ state }) => {
      for (const one of [...this.#byPath.values()].flatMap((waits) => [...waits])) one.onState(state)
    })
  }

  remove(path: string, wait: Wait): void {
    const waits = this.#byPath.get(path)
    if (waits?.delete(wait) && waits.size === 0) this.#byPath.delete(path)
  }
}

const newWaits = (): Waits => new Waits()

/**
 * Resolves with the record of a task once the task has ended. If the session is lost meanwhile, for
 * example because the page has slept, the wait continues in the next session. `missing` creates the
 * error for a task that does not exist.
 */
export function waitForEnd(
  context: QueueContext,
  path: string,
  options: WaitOptions,
  missing: () => KeeperError,
  purpose: Purpose = 'result',
): Promise<TaskRecord> {
  return new Promise((resolve, reject) => {
    let isOver = false
    // `leave` cancels the wait in the current session, and `stopWaiting` the timeout and the abort
    // listener.
    let leave = (): void => undefined
    const end = (): void => {
      isOver = true
      stopWaiting()
      leave()
    }
    const fail = (error: unknown): void => {
      if (isOver) return
      end()
      reject(error)
    }
    const stopWaiting = limitWait(context.clock, options, fail)
    // The signal had aborted before the call, and `fail` has been called.
    if (options.signal?.aborted) return stopWaiting()
    const begin = (): void => {
      if (isOver) return
      leave = waitInSession(
        context,
        path,
        (record) => {
          end()
          if (record === null) reject(missing())
          else resolve(record)
        },
        (error, isLost) => {
          leave()
          // `renewed` resolves when there is a new session, and `context.client` is then that
          // session's client.
          if (isLost && context.renewed !== undefined) context.renewed(options.signal).then(begin, fail)
          else fail(error)
        },
        purpose,
      )
    }
    begin()
  })
}

/** The path of a record is `/tk/q/<queue>/t/<bucket>/<id>`. */
function placeOf(path: string): { readonly queue: string; readonly id: string } {
  const [, , , queue = '', , , id = ''] = path.split('/')
  return { queue, id }
}

function warnOfTask(context: QueueContext, path: string, name: string): Disposable {
  const { queue, id } = placeOf(path)
  const reason = async (session: QueueContext, paths: QueuePaths): Promise<string> => {
    const node = await readNode(session.client, path)
    return node === null ? '' : (await reportOf(session, paths, id, decodeRecord(node.data), node.stat)).reason
  }
  return warnWithoutWorker(context, { queue, name, reason })
}

/**
 * Waits for a task within one session, and returns a function that cancels the wait. Calls `found`
 * with the record of the ended task, or with null if the task does not exist. On an error it calls
 * `failed`, with `isLost` set if the session was lost.
 *
 * There may be thousands of waits, so each usually costs only one read: the read sets a watch, and
 * the watch event carries the new record. ZooKeeper servers send no data with the event, so there
 * the record is read again. That read sets no watch, because the task has most probably ended, and
 * the watch would never fire. If the task has not ended, or after a reconnection, the next read
 * sets a watch again.
 */
function waitInSession(
  context: QueueContext,
  path: string,
  found: (record: TaskRecord | null) => void,
  failed: (error: unknown, isLost: boolean) => void,
  purpose: Purpose,
): () => void {
  const { client } = context
  const waits = scopeOf(client).part(newWaits)
  let isOver = false
  const mark = purpose === 'background' ? null : markAwaited(client, path)
  let warning: Disposable | undefined
  let stopWatch: Disposable | undefined
  let isReading = false
  // Set if a read was requested while another was in flight.
  let mustReadAgain = false
  const leave = (): void => {
    if (isOver) return
    isOver = true
    mark?.[Symbol.dispose]()
    warning?.[Symbol.dispose]()
    stopWatch?.[Symbol.dispose]()
    waits.remove(path, wait)
  }
  const fail = (error: unknown): void => {
    if (!isOver) failed(error, client.state === 'lost' && sessionIsOver(error))
  }
  const onState = (state: ClientState): void => {
    const over = sessionEnd(client)
    if (over !== null) fail(over)
    else if (state === 'connected') read({ withWatch: true })
  }
  // Handles the result of a read. `isWatched` is true if that read has set a watch.
  const take = (node: { readonly data: Uint8Array | null } | null, isWatched: boolean): void => {
    isReading = false
    if (isOver) return
    const record = node === null ? null : decodeRecord(node.data)
    if (record === null || isTerminal(record)) return found(record)
    if (purpose !== 'background') warning ??= warnOfTask(context, path, record.name)
    if (purpose === 'result') stopWatch ??= watchForStop(context, { ...placeOf(path), onStopped: fail })
    if (mustReadAgain) read({ withWatch: false })
    else if (!isWatched) read({ withWatch: true })
  }
  const onEvent = (event: WatchEvent): void => {
    // `broughtBy` returns the node that came with the event, if the server sent it.
    const record = readRecord(broughtBy(event)?.data ?? null)
    if (record !== null && isTerminal(record)) found(record)
    else read({ withWatch: record !== null })
  }
  const read = ({ withWatch }: { readonly withWatch: boolean }): void => {
    if (isReading) {
      mustReadAgain = true
      return
    }
    isReading = true
    mustReadAgain = false
    const watch = withWatch ? { watch: waits.onEvent } : {}
    untilAnswered(client, () => dataOrNull(client, path, watch))
      .then((node) => take(node, withWatch))
      .catch(fail)
  }
  const wait: Wait = { onEvent, onState }
  waits.add(client, path, wait)
  read({ withWatch: true })
  return leave
}
