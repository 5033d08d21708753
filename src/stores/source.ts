import type { Keeper } from '../index.ts'

/** The status fields that stores and hooks report with their results. */
export interface Standing {
  /** True while there is no result yet, for example because it is still loading. */
  readonly isPending: boolean
  /** Why there is no result, or why the last change failed. Null if there is no error. */
  readonly error: Error | null
}

export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))

/**
 * A state that components render, and the code that keeps it up to date (`follow`). A SourceMap
 * starts it once and stops it once.
 */
export abstract class Source<S extends Standing> {
  readonly #listeners = new Set<() => void>()
  /** One entry for each use. A pending write has no listener, so that a change costs it nothing. */
  readonly #uses = new Set<object>()
  readonly #stop = new AbortController()
  #state: S
  #hasFailed = false

  constructor(initial: S) {
    this.#state = initial
  }

  get state(): S {
    return this.#state
  }

  /** True if no component, other source or pending write uses this source. */
  get isIdle(): boolean {
    return this.#uses.size === 0
  }

  /** True if `follow` has rejected. The state then has its error, and is no longer updated. */
  get hasFailed(): boolean {
    return this.#hasFailed
  }

  /** Counts as a use, and calls `listener` after each change, until the returned function is called. */
  use(listener?: () => void): () => void {
    const use = (): void => listener?.()
    this.#uses.add(use)
    if (listener !== undefined) this.#listeners.add(use)
    return () => {
      this.#uses.delete(use)
      this.#listeners.delete(use)
    }
  }

  start(): void {
    const { signal } = this.#stop
    this.follow(signal).catch((error: unknown) => {
      if (signal.aborted) return
      this.#hasFailed = true
      this.show({ isPending: false, error: asError(error) } as Partial<S>)
    })
  }

  stop(): void {
    this.#stop.abort()
  }

  /**
   * Updates the state through `show`, until the signal aborts. A rejection becomes the state's
   * `error`.
   */
  protected abstract follow(signal: AbortSignal): Promise<void>

  /** Merges these fields into the state, and calls the listeners if any of them has changed. */
  protected show(change: Partial<S>): void {
    const isSame = Object.entries(change).every(([name, value]) => Object.is(value, Reflect.get(this.#state, name)))
    if (isSame) return
    this.#state = { ...this.#state, ...change }
    for (const listener of [...this.#listeners]) listener()
  }
}

type Follow<S> = (show: (change: Partial<S>) => void, signal: AbortSignal) => Promise<void>

/**
 * Keeps a state up to date through `show`, until the signal aborts. `name` identifies the path, job
 * or other object to follow.
 */
export type Follower<S> = (
  keeper: Keeper,
  name: string,
  show: (change: Partial<S>) => void,
  signal: AbortSignal,
) => Promise<void>

class FunctionSource<S extends Standing> extends Source<S> {
  readonly #follow: Follow<S>

  constructor(initial: S, follow: Follow<S>) {
    super(initial)
    this.#follow = follow
  }

  protected follow(signal: AbortSignal): Promise<void> {
    return this.#follow((change) => this.show(change), signal)
  }
}

/** Creates a source that the function `follow` keeps up to date. */
export const sourceOf = <S extends Standing>(initial: S, follow: Follow<S>): Source<S> =>
  new FunctionSource(initial, follow)

/**
 * The sources in use, by key and reference-counted. Components with the same key share a source.
 */
export class SourceMap {
  readonly #sources = new Map<string, Source<Standing>>()

  find(key: string): Source<Standing> | undefined {
    return this.#sources.get(key)
  }

  /**
   * Returns the source for this key, which runs until every caller has called its `release`. `make`
   * creates it if there is none, or only a failed one that is not in use. `listener` is called
   * after each change of the state.
   */
  hold<S extends Source<Standing>>(
    key: string,
    make: () => S,
    listener?: () => void,
  ): readonly [S, release: () => void] {
    // The cast is safe because a key always maps to the same kind of source. Either the key starts
    // with the name of its hook, or the whole map holds only one kind of source.
    let source = this.#sources.get(key) as S | undefined
    if (source === undefined || (source.hasFailed && source.isIdle)) {
      source = make()
      this.#sources.set(key, source)
      source.start()
    }
    const used = source
    const endUse = used.use(listener)
    return [used, () => this.#release(key, used, endUse)]
  }

  /**
   * Stops the source in a microtask, unless it is in use again by then. React unsubscribes and
   * immediately resubscribes when StrictMode runs an effect twice, and when a component is
   * hot-reloaded or gets another React `key`.
   */
  #release(key: string, source: Source<Standing>, endUse: () => void): void {
    endUse()
    queueMicrotask(() => {
      if (!source.isIdle) return
      if (this.#sources.get(key) === source) this.#sources.delete(key)
      source.stop()
    })
  }
}
