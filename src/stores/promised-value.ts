// Stores of one keeper and path share a SharedValue, which writes their changes in order. A store
// that was made with the promise of a keeper finds that source only when the promise has resolved.
import type { Keeper } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import { type Change, NO_VALUE, type SharedValue, unseen, type ValueState, withChanges } from './shared-value.ts'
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
  if (isReady() && ![...waiting].some((other) => other.path === path && (other.isRecent || other.isReady())))
    return write()
  return new Promise((resolve) => {
    const change = { path, isReady, start: () => resolve(write()), isRecent: true }
    waiting.add(change)
    if (isReady()) return
    setTimeout(() => {
      change.isRecent = false
      startReady()
    })
  })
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
  #changes: readonly Change[] = []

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
    this.#changes = [...this.#changes, change]
    const isReady = (): boolean => this.#shared !== null || this.#failure !== null
    const written = inCallOrder(this.#path, () => this.#handOver(change), isReady)
    this.#render()
    return written
  }

  #handOver(change: Change): Promise<void> {
    const shared = this.#shared
    this.#changes = this.#changes.slice(1)
    if (shared === null) return Promise.reject(this.#failure)
    // Another store may have loaded the value, which the form that was mounting did not know.
    const isUnseen = change.kind === 'default' && !shared.state.isPending && shared.state.value !== undefined
    return isUnseen ? Promise.reject(unseen(this.#path)) : shared.write(change)
  }

  #render(): void {
    const { value, isSaving, isPending, error } = this.#shared?.state ?? NO_VALUE
    this.show({
      value: keepEqual(this.state.value, withChanges(value, this.#changes)),
      isSaving: isSaving || this.#changes.length > 0,
      isPending: isPending && this.#failure === null,
      error: this.#failure ?? error,
    })
  }
}
