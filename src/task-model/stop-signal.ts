/** Stops the background work of a `using` block when that block ends, or when `outer` aborts. */
export class StopSignal implements Disposable {
  readonly signal: AbortSignal
  readonly #own = new AbortController()

  constructor(outer?: AbortSignal) {
    this.signal = outer === undefined ? this.#own.signal : AbortSignal.any([outer, this.#own.signal])
  }

  abort(reason?: unknown): void {
    this.#own.abort(reason)
  }

  [Symbol.dispose](): void {
    this.abort()
  }
}
