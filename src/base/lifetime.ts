/**
 * The time until something ends for a reason, such as a worker or a connection. Waits can be
 * limited to it. `Promise.race` with one promise of the end would do the same, but that promise
 * would keep the result of each race in memory until the end.
 */
export class Lifetime {
  readonly #waiting = new Set<(why: unknown) => void>()
  #end: { readonly why: unknown } | null = null

  get isOver(): boolean {
    return this.#end !== null
  }

  /** All waits reject with `why`, also later ones. Only the first call counts. */
  end(why: unknown): void {
    this.#end ??= { why }
    for (const reject of this.#waiting) reject(why)
    this.#waiting.clear()
  }

  /** Settles as `work` does, unless the end comes first. This ends the wait only, not the work. */
  within<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#end === null) this.#waiting.add(reject)
      else reject(this.#end.why)
      work.then(resolve, reject).finally(() => this.#waiting.delete(reject))
    })
  }
}
