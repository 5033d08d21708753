// Gives a source the interface of a Svelte store, which other frameworks can adapt in a few lines.
import type { Keeper } from '../index.ts'
import { type Follower, type Source, SourceMap, type Standing, sourceOf } from './source.ts'

/**
 * An open keeper, or the promise from `Keeper.open`. A store is pending until that promise
 * resolves, and has its error if it rejects. A store never closes its keeper, and never moves to
 * another one: create new stores for the keeper that `changeSecret` returns.
 */
export type KeeperOrPromise = Keeper | PromiseLike<Keeper>

/**
 * A state that changes over time. It follows the ensemble only while it has a subscriber, so it
 * needs no cleanup besides unsubscribing.
 */
export interface Store<S> {
  /** The current state. Without a subscriber, it is the initial state. Do not mutate it. */
  readonly state: S
  /**
   * Calls `run` synchronously with the current state, and again after each change. Returns a
   * function that unsubscribes. This is Svelte's store contract. If `run` throws, the error is
   * reported as uncaught, and the store continues.
   */
  subscribe(run: (state: S) => void): () => void
}

/** Runs one source while it is in use, and a new one when it is used again. */
export class LazySource<S extends Standing, T extends Source<S> = Source<S>> {
  readonly #sources: SourceMap
  readonly #key: string
  readonly #initial: S
  readonly #make: () => T

  /** Stores with the same `sources` and `key` share their source. */
  constructor(initial: S, make: () => T, sources: SourceMap = new SourceMap(), key = '') {
    this.#sources = sources
    this.#key = key
    this.#initial = initial
    this.#make = make
  }

  get state(): S {
    return (this.#sources.find(this.#key)?.state as S | undefined) ?? this.#initial
  }

  /** True while no subscriber or write uses the source. */
  get isIdle(): boolean {
    return this.#sources.find(this.#key)?.isIdle ?? true
  }

  hold(listener?: () => void): readonly [T, release: () => void] {
    return this.#sources.hold(this.#key, this.#make, listener)
  }

  /** Calls `run` with a part of the state, now and whenever that part has another identity. */
  subscribe<P>(part: () => P, run: (part: P) => void): () => void {
    let isSubscribed = true
    let last: { readonly part: P } | null = null
    const notify = (): void => {
      const now = part()
      if (!isSubscribed || (last !== null && Object.is(last.part, now))) return
      last = { part: now }
      callSafely(run, now)
    }
    const [, release] = this.hold(notify)
    notify()
    return () => {
      isSubscribed = false
      release()
    }
  }
}

/** A subscriber's error must not reach the source, where it would end the updates of all others. */
function callSafely<P>(run: (part: P) => void, part: P): void {
  try {
    run(part)
  } catch (error) {
    queueMicrotask(() => {
      throw error
    })
  }
}

/** Returns a store that `follow` keeps up to date. If `name` is null, it stays pending. */
export function storeOf<S extends Standing>(
  keeper: KeeperOrPromise,
  name: string | null,
  initial: NoInfer<S>,
  follow: Follower<S>,
): Store<S> {
  const source = new LazySource<S>(initial, () =>
    sourceOf(initial, async (show, signal) => {
      const open = await keeper
      if (name !== null && !signal.aborted) await follow(open, name, show, signal)
    }),
  )
  return {
    get state() {
      return source.state
    },
    subscribe: (run) => source.subscribe(() => source.state, run),
  }
}
