// Manages the lifetime of a keeper, this page's connection to the ensemble, for React. A *notice*
// is an event that explains why the keeper waits, or what was refused or repaired.
import type { ClientState, Keeper, KeeperEvents } from '../index.ts'
import { Source, SourceMap, type Standing } from '../stores/source.ts'

type Notice = KeeperEvents['notice']

/**
 * The result of {@link useKeeperState}. `isPending` is true until the keeper is open, and `error`
 * is the reason if it could not be opened.
 */
export interface KeeperStatus extends Standing {
  /** The keeper, or null until it is open. */
  readonly keeper: Keeper | null
  /** The state of the keeper's session; `connecting` until the keeper is open. */
  readonly state: ClientState
  /**
   * The latest notice, for example about why the keeper is waiting. It is reset to null whenever
   * the keeper connects.
   */
  readonly notice: Notice | null
}

export const OPENING: KeeperStatus = Object.freeze({
  keeper: null,
  state: 'connecting',
  notice: null,
  isPending: true,
  error: null,
})

/** True once `Keeper.forget` has deleted the keeper's data. No later notice replaces this one. */
export const isRemoved = ({ notice }: KeeperStatus): boolean => notice?.code === 'Removed'

/**
 * Returns the initial status for a keeper that the application has opened itself. With it, hooks
 * can use that keeper in the first render.
 */
export const givenStatus = (keeper: Keeper): KeeperStatus =>
  Object.freeze({ keeper, state: keeper.state, notice: null, isPending: false, error: null })

/**
 * `open` opens a keeper, and passes its notices to `onNotice`, both while it opens and afterwards.
 * If `isGiven` is true, the application has already opened the keeper and will close it itself.
 * `open` then does not call `onNotice`.
 */
export interface Opener {
  readonly isGiven: boolean
  open(signal: AbortSignal, onNotice: (notice: Notice) => void): Promise<Keeper>
}

/**
 * A keeper that stays open as long as a provider or a hook uses it. It is a *source*, an external
 * store: `follow` starts with the first user and publishes new state with `show`, and its signal
 * aborts when the last user is gone.
 */
export class OpenKeeper extends Source<KeeperStatus> {
  /** Resolves when the keeper is open, or rejects with the reason if it could not be opened. */
  readonly opened: Promise<Keeper>
  readonly #opener: Opener
  #resolve!: (keeper: Keeper) => void
  #reject!: (error: unknown) => void

  constructor(opener: Opener, first: KeeperStatus = OPENING) {
    super(first)
    this.#opener = opener
    this.opened = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    // Prevent an unhandled rejection if no hook awaits this promise. The state reports the error
    // too.
    this.opened.catch(() => undefined)
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    const { isGiven } = this.#opener
    let keeper: Keeper
    try {
      keeper = await this.#opener.open(signal, (notice) => this.#showNotice(notice))
    } catch (error) {
      this.#reject(error)
      throw error
    }
    const close = (): void => {
      // An error during `close` does not matter, because the session ends anyway.
      if (!isGiven) keeper.close().catch(() => undefined)
    }
    if (signal.aborted) return close()
    signal.addEventListener('abort', close, { once: true })
    const look = (): void => {
      const { state } = keeper
      this.show(state === 'connected' && !isRemoved(this.state) ? { state, notice: null } : { state })
    }
    keeper.addEventListener('state', look, { signal })
    keeper.addEventListener('notice', ({ detail }) => this.#showNotice(detail), { signal })
    this.show({ keeper, isPending: false })
    look()
    this.#resolve(keeper)
  }

  #showNotice(notice: Notice): void {
    if (!isRemoved(this.state)) this.show({ notice })
  }
}

/** The keepers of this page. Providers with equal options share one. */
export const keepers = new SourceMap()

/**
 * The React context that a provider passes to its hooks: which keeper to use, and how to open it.
 */
export interface Scope {
  /** Identifies the keeper in `keepers`. */
  readonly key: string
  /** The status to show before the OpenKeeper has started. */
  readonly first: KeeperStatus
  readonly make: () => OpenKeeper
  readonly throwOnError: boolean
  /** True after `Keeper.forget`. Hooks then stop, and return their initial state. */
  readonly isSignedOut?: boolean
}

/**
 * Resolves with the keeper, which stays open at least until the signal aborts. Rejects with the
 * reason if it could not be opened.
 */
export function keeperOf({ key, make }: Pick<Scope, 'key' | 'make'>, signal: AbortSignal): Promise<Keeper> {
  // `hold` takes a reference, and calls `make` if there is no such keeper yet.
  const [source, release] = keepers.hold(key, make)
  signal.addEventListener('abort', release, { once: true })
  return source.opened
}
