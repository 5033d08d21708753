/**
 * The lifetime of a resource such as a worker or a connection. Promises that are wrapped with
 * `within` reject when it ends. `Promise.race` against one long-lived promise would do the same,
 * but that promise would keep the result of every race in memory until the end.
 */
export class Lifetime {
  readonly #waiting = new Set<(why: unknown) => void>()
  #end: { readonly why: unknown } | null = null

  get isOver(): boolean {
    return this.#end !== null
  }

  /** Rejects all pending and future waits with `why`. Only the first call has an effect. */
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
