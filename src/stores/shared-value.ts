import type { Keeper, Stat } from '../index.ts'
import { decode, encode, type Format } from './format.ts'
import { keepEqual } from './keep-equal.ts'
import { acrossSessions, followNode, hasCode } from './reading.ts'
import { asError, Source, type Standing } from './source.ts'

/** The status of a shared value. */
export interface ValueStatus extends Standing {
  /** True while the value that is shown is not written yet. */
  readonly isSaving: boolean
}

export interface ValueState extends ValueStatus {
  /** Undefined if the node has no value, is not loaded yet, or has data that cannot be decoded. */
  readonly value: unknown
}

export const NO_VALUE: ValueState = Object.freeze({ value: undefined, isSaving: false, isPending: true, error: null })

/** Computes a new value from the current one. It may be called more than once. */
type Change = (current: unknown) => unknown

/** The node's value as it was last read or written. */
interface Known {
  readonly value: unknown
  readonly version: number
  readonly zxid: number
  /** The error if the node's data could not be decoded, otherwise null. */
  readonly error: Error | null
}

const knownFrom = (value: unknown, { version, mzxid }: Stat): Known => ({ value, version, zxid: mzxid, error: null })

/**
 * The value of one znode, with optimistic updates. A change shows immediately, so that it can back
 * an input field, and is then written with compare-and-swap. If another page has written meanwhile,
 * the change is reapplied to the newer value.
 */
export class SharedValue extends Source<ValueState> {
  readonly #open: (signal: AbortSignal) => Promise<Keeper>
  readonly #path: string
  readonly #as: Format
  readonly #onFailure: ((error: Error) => void) | undefined
  /** `follow` sets these two before anything can be written. */
  #signal!: AbortSignal
  #keeper!: Promise<Keeper>
  /** Null if the node does not exist, and undefined before the first read. */
  #known: Known | null | undefined
  /** Why the last write failed. The next change clears it. */
  #failure: Error | null = null
  /** The optimistic changes, which are shown but not written yet. */
  #changes: readonly Change[] = []
  #saving: Promise<void> | null = null

  /**
   * `open` resolves with a keeper that stays open at least until the signal aborts. `onFailure` is
   * called for each write that fails, even if a later change clears the state's `error`.
   */
  constructor(
    open: (signal: AbortSignal) => Promise<Keeper>,
    path: string,
    as: Format,
    onFailure?: (error: Error) => void,
  ) {
    super(NO_VALUE)
    this.#open = open
    this.#path = path
    this.#as = as
    this.#onFailure = onFailure
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    this.#signal = signal
    this.#keeper = this.#open(signal)
    const keeper = await this.#keeper
    const read = async (): Promise<number> => {
      const before = this.#known
      this.#update(await this.#read(keeper), before)
      return this.#known?.zxid ?? 0
    }
    // Calls `read` now and after each change that is newer than the zxid that it last returned.
    await followNode(keeper, this.#path, read, { ignore: 'NodeChildrenChanged', signal })
  }

  /**
   * Applies a change. Resolves when it and all earlier ones are written or have failed; a failure
   * appears in the state's `error`.
   */
  write(change: Change): Promise<void> {
    this.#changes = [...this.#changes, change]
    this.#failure = null
    this.#render()
    this.#saving ??= this.#save()
    return this.#saving
  }

  /** Writes the pending changes in batches, until none is left. A batch that fails is dropped. */
  async #save(): Promise<void> {
    while (this.#changes.length > 0) {
      let changes = this.#changes
      let keeper: Keeper | undefined
      try {
        keeper = await this.#keeper
        const commit = this.#commit.bind(this, keeper, changes)
        // Retry after a lost connection or session. `once` prevents the retry if the write may
        // already have been applied. With `offline`, the next session may be days away, so the
        // change rolls back instead, together with those that were made on top of it.
        this.#known = await (keeper.readsOffline
          ? commit()
          : acrossSessions(keeper, this.#signal, commit, { once: true }))
      } catch (error) {
        this.#failure = asError(error)
        this.#onFailure?.(this.#failure)
        if (keeper?.readsOffline && hasCode(error, 'SessionExpired')) changes = this.#changes
      }
      this.#changes = this.#changes.slice(changes.length)
      this.#render()
    }
    // Reset this synchronously, and not in a `finally` of the promise. A `write` in between would
    // find `#saving` still set, and its change would never be saved.
    this.#saving = null
  }

  /** Applies the changes to the last known value and writes the result, retrying on a conflict. */
  async #commit(keeper: Keeper, changes: readonly Change[]): Promise<Known> {
    let known = this.#known === undefined ? await this.#read(keeper) : this.#known
    for (;;) {
      const value = changes.reduce((current, change) => change(current), known?.value)
      const data = encode(value, this.#as)
      try {
        if (known === null) return knownFrom(value, (await keeper.create(this.#path, data, { parents: true })).stat)
        return knownFrom(value, await keeper.setData(this.#path, data, { version: known.version }))
      } catch (error) {
        if (!hasCode(error, 'BadVersion', 'NodeExists', 'NoNode')) throw error
      }
      // Another page has written first. Sync before reading, because this page's replica may not
      // have that write yet.
      await keeper.sync(this.#path)
      known = await this.#read(keeper)
    }
  }

  async #read(keeper: Keeper): Promise<Known | null> {
    try {
      const { data, stat } = await keeper.getData(this.#path)
      if (stat.mzxid === this.#known?.zxid) return this.#known
      try {
        // `keepEqual` reuses the unchanged parts of the previous value, which avoids re-renders.
        const value = keepEqual(this.#known?.value, decode(data, this.#as, this.#path))
        return knownFrom(value, stat)
      } catch (error) {
        return { ...knownFrom(undefined, stat), error: asError(error) }
      }
    } catch (error) {
      if (hasCode(error, 'NoNode')) return null
      throw error
    }
  }

  /**
   * Shows the result of a read, unless it is older than a write that this page has completed
   * meanwhile. `before` is what was known when the read began. A read can be older than that only
   * if this browser's data was set aside, and then it counts.
   */
  #update(read: Known | null, before: Known | null | undefined): void {
    if (this.#known !== before && read !== null && read.zxid < (this.#known?.zxid ?? 0)) return
    this.#known = read
    this.#render()
  }

  /** Publishes the known value with the pending changes applied on top. */
  #render(): void {
    const known = this.#known?.value
    let value = known
    try {
      value = this.#changes.reduce((current, change) => change(current), known)
    } catch {
      // A change has thrown. `#commit` runs it too, and reports the error.
    }
    this.show({
      value: keepEqual(this.state.value, value),
      isSaving: this.#changes.length > 0,
      isPending: this.#known === undefined && this.#failure === null,
      error: this.#failure ?? this.#known?.error ?? null,
    })
  }
}
