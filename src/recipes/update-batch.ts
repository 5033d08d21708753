// Lets a keeper's concurrent updates of one node share a write. A batch accepts updates until it has
// read the node. It then applies them in the order of their calls, and writes the last value.
import { hasCode } from '../base/errors.ts'
import { onAbort, unlessAborted } from '../client/abort.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Fence } from '../client/fence.ts'
import { inKnownSession, unlessRefused } from '../client/retrying/after-stop.ts'
import { startInTurn } from '../client/retrying/call-order.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { scopeOf } from '../client/scope.ts'
import type { CallKind } from '../client/waiting-calls.ts'

type Change<T> = (current: T | undefined) => T

interface Update<T> {
  readonly change: Change<T>
  /** Writes the result of a change exactly once. A batch uses the function of its first update. */
  readonly write: (change: Change<T>, signal: AbortSignal) => Promise<unknown>
  /** Only updates that were called under the same holds share a write. */
  readonly fence: Fence
  readonly signal: AbortSignal
}

/** For each path, the latest batch, while it accepts updates. */
const batchesByPath = (): Map<string, unknown> => new Map()

/**
 * Applies the update after the keeper's earlier ones, and resolves with the value that its change
 * has returned. If the change throws, only this update rejects. If it is aborted before its batch
 * has computed the value to write, it is left out.
 */
export function updateInBatch<T>(context: RecipeContext, path: string, kind: CallKind, update: Update<T>): Promise<T> {
  const join = (): Promise<T> => {
    update.signal.throwIfAborted()
    const { client } = context
    const batches = scopeOf(client).keeper.part(batchesByPath)
    const open = batches.get(path) as Batch<T> | undefined
    if (open?.accepts(client, update.fence)) return open.add(update)
    const batch: Batch<T> = new Batch(client, update.fence, () => batches.get(path) === batch && batches.delete(path))
    batches.set(path, batch)
    const result = batch.add(update)
    const write = unlessRefused(context, () => update.write((current) => batch.apply(current), batch.signal), kind)
    const writeAcrossSessions = async (): Promise<unknown> => {
      for (;;) {
        try {
          return await write()
        } catch (error) {
          // If a session ends before anything is written, only the oldest update rejects. The others
          // continue in the next session, as if they had waited for their turn.
          const mayContinue = hasCode(error, 'SessionExpired') && error.outcome !== 'unknown' && !context.readsOffline
          if (!mayContinue || !batch.rejectOldest(error)) throw error
        }
      }
    }
    startInTurn(context, path, writeAcrossSessions, batch.signal).then(
      () => batch.resolve(),
      (error: unknown) => batch.reject(error),
    )
    return result
  }
  return inKnownSession(context, kind, join, update.signal)
}

interface Entry<T> {
  readonly change: Change<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
  /** The value that the change has returned in the latest attempt to write. */
  value?: T
}

class Batch<T> {
  readonly #client: ZnodeClient
  readonly #fence: Fence
  /** Makes later updates start another batch. */
  readonly #seal: () => void
  /** The updates that have not been aborted or refused. */
  readonly #entries = new Set<Entry<T>>()
  readonly #stop = new AbortController()

  constructor(client: ZnodeClient, fence: Fence, seal: () => void) {
    this.#client = client
    this.#fence = fence
    this.#seal = seal
  }

  /** Aborts when no update is left. */
  get signal(): AbortSignal {
    return this.#stop.signal
  }

  /** The end of a session may refuse its writes, so those of different sessions stay apart. */
  accepts(client: ZnodeClient, fence: Fence): boolean {
    return client === this.#client && fence.isLike(this.#fence)
  }

  add({ change, signal }: Update<T>): Promise<T> {
    const result = new Promise<T>((resolve, reject) => {
      const entry = { change, resolve, reject }
      this.#entries.add(entry)
      onAbort(signal, () => this.#remove(entry))
    })
    return unlessAborted(result, signal)
  }

  /** Returns the value to write. After a conflict, it is called again with the newer value. */
  apply(current: T | undefined): T {
    this.#seal()
    let value = current
    for (const entry of this.#entries) {
      try {
        value = entry.change(value)
        entry.value = value
      } catch (error) {
        entry.reject(error)
        this.#remove(entry)
      }
    }
    this.signal.throwIfAborted()
    return value as T
  }

  resolve(): void {
    for (const { resolve, value } of this.#entries) resolve(value as T)
  }

  /** Returns false, and rejects nothing, if no other update would be left. */
  rejectOldest(error: unknown): boolean {
    this.#seal()
    const [oldest, next] = this.#entries
    if (oldest === undefined || next === undefined) return false
    oldest.reject(error)
    this.#remove(oldest)
    return true
  }

  reject(error: unknown): void {
    this.#seal()
    for (const { reject } of this.#entries) reject(error)
  }

  #remove(entry: Entry<T>): void {
    this.#entries.delete(entry)
    if (this.#entries.size > 0) return
    this.#seal()
    this.#stop.abort()
  }
}
