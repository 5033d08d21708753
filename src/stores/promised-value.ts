// Stores of one keeper and path share a SharedValue, which writes their changes in order. A store
// that was made with the promise of a keeper finds that source only when the promise has resolved.
import type { Keeper } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import { PendingChanges } from './pending-changes.ts'
import { type Change, NO_VALUE, type SharedValue, unseen, type ValueState } from './shared-value.ts'
import { asError, Source } from './source.ts'

/** A change that has yet to be handed to its SharedValue. */
interface Waiting {
  readonly path: string
  /** False until the promise of its keeper has settled. */
  readonly isReady: () => boolean
  readonly start: () => void
  /** False once a task has passed since the call. */
  isRecent: boolean
}

/** The waiting changes of all stores, in the order of their calls. */
const waiting = new Set<Waiting>()

/**
 * Calls `write` after the earlier changes of this path. Even a resolved promise reveals its keeper
 * only asynchronously, so each earlier change may be for the same keeper. One whose promise is still
 * pending after a task holds up nothing.
 */
export function inCallOrder(path: string, write: () => Promise<void>, isReady = (): boolean => true): Promise<void> {
  if (isReady() && !isHeldUp(path)) return write()
  return new Promise((resolve) => {
    const change = { path, isReady, start: () => resolve(write()), isRecent: true }
    waiting.add(change)
    if (isReady()) return
    setTimeout(() => {
      // The first timer serves all changes that were called before it.
      if (!change.isRecent || !waiting.has(change)) return
      for (const other of waiting) other.isRecent = false
      startReady()
    })
  })
}

function isHeldUp(path: string): boolean {
  for (const other of waiting) if (other.path === path && (other.isRecent || other.isReady())) return true
  return false
}

function startReady(): void {
  const heldUp = new Set<string>()
  for (const change of waiting) {
    if (!change.isReady()) {
      if (change.isRecent) heldUp.add(change.path)
    } else if (!heldUp.has(change.path)) {
      waiting.delete(change)
      change.start()
    }
  }
}

/** Returns the keeper's SharedValue, which calls `listener` after each change until `release`. */
export type HoldShared = (keeper: Keeper, listener: () => void) => readonly [SharedValue, release: () => void]

/** Shows the state of the keeper's SharedValue, and passes changes on to it. */
export class PromisedValue extends Source<ValueState> {
  readonly #promise: PromiseLike<Keeper>
  /** The stores of one promise share its result, so that a later one need not wait for it. */
  readonly #result: { keeper: Keeper | null }
  readonly #path: string
  readonly #hold: HoldShared
  #shared: SharedValue | null = null
  /** Why the keeper did not open. */
  #failure: Error | null = null
  /** The changes that are shown, but not handed over yet. */
  readonly #changes = new PendingChanges<Change>()
  #isHandingOver = false

  constructor(promise: PromiseLike<Keeper>, result: { keeper: Keeper | null }, path: string, hold: HoldShared) {
    super(NO_VALUE)
    this.#promise = promise
    this.#result = result
    this.#path = path
    this.#hold = hold
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    try {
      this.#result.keeper ??= await this.#promise
      if (signal.aborted) return
      const [shared, release] = this.#hold(this.#result.keeper, () => this.#render())
      this.#shared = shared
      signal.addEventListener('abort', release)
    } catch (error) {
      this.#failure = asError(error)
    }
    startReady()
    this.#render()
  }

  get zxid(): number {
    return this.#shared?.zxid ?? 0
  }

  get loadError(): Error | null {
    return this.#failure ?? this.#shared?.loadError ?? null
  }

  /** See `SharedValue.write`. */
  write(change: Change): Promise<void> {
    this.#changes.add(change)
    const isReady = (): boolean => this.#shared !== null || this.#failure !== null
    const written = inCallOrder(this.#path, () => this.#handOver(change), isReady)
    this.#render()
    return written
  }

  #handOver(change: Change): Promise<void> {
    const shared = this.#shared
    this.#changes.removeOldest(1)
    if (shared === null) return Promise.reject(this.#failure)
    // Another store may have loaded the value, which the form that was mounting did not know.
    const isUnseen = change.kind === 'default' && !shared.state.isPending && shared.state.value !== undefined
    if (isUnseen) return Promise.reject(unseen(this.#path))
    // A change that moves to the shared value leaves the shown value as it is. Rendering after each
    // one would apply all later changes again.
    this.#isHandingOver = this.#changes.all.length > 0
    const written = shared.write(change)
    this.#isHandingOver = false
    return written
  }

  #render(): void {
    if (this.#isHandingOver) return
    const { value, isSaving, isPending, error } = this.#shared?.state ?? NO_VALUE
    this.show({
      value: keepEqual(this.state.value, this.#changes.applyTo(value)),
      isSaving: isSaving || this.#changes.all.length > 0,
      isPending: isPending && this.#failure === null,
      error: this.#failure ?? error,
    })
  }
}
