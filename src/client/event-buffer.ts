import { Opaque } from '../base/opaque.ts'

type Result<T> = IteratorResult<T, undefined>

/**
 * An async iterator over pushed events, for one reader. Events wait in a bounded buffer until they
 * are read. When the buffer is full, its whole content is replaced by the events that `overflow`
 * returns, which tell the reader that it has missed some.
 */
export class EventBuffer<T> extends Opaque implements AsyncIterableIterator<T, undefined> {
  /** The buffered events, oldest first. Those before `#next` were already read. */
  #events: T[]
  #next = 0
  readonly #max: number
  readonly #overflow: (missed: T) => readonly T[]
  readonly #released: () => void
  /** Calls of `next` that wait for an event. */
  readonly #pendingReads: ((result: Result<T> | Promise<Result<T>>) => void)[] = []
  /**
   * Null until the iteration ends. After that, and once the buffer is empty, `next` rejects with
   * `error`, or returns `done` if `error` is null.
   */
  #end: { readonly error: unknown } | null = null

  /**
   * `first` is the initial content of the buffer, and `max` is how many more events it can hold.
   * `released` is called once, when `end` or the reader has ended the iteration.
   */
  constructor(first: readonly T[], max: number, overflow: (missed: T) => readonly T[], released: () => void) {
    super()
    this.#events = [...first]
    this.#max = first.length + max
    this.#overflow = overflow
    this.#released = released
  }

  push(event: T): void {
    if (this.#end !== null) return
    const resolve = this.#pendingReads.shift()
    if (resolve !== undefined) resolve({ done: false, value: event })
    else if (this.#events.length - this.#next < this.#max) this.#events.push(event)
    else {
      this.#events = [...this.#overflow(event)]
      this.#next = 0
    }
  }

  /**
   * Ends the iteration. The reader first gets the events that were pushed before, and then the
   * error, unless it is null.
   */
  end(error: unknown): void {
    if (this.#end !== null) return
    this.#end = { error }
    for (const resolve of this.#pendingReads.splice(0)) resolve(this.next())
    this.#released()
  }

  next(): Promise<Result<T>> {
    if (this.#next < this.#events.length) {
      const value = this.#events[this.#next++] as T
      // Drop the events that were read once they fill half of the array, to keep this cheap.
      if (this.#next * 2 >= this.#events.length) {
        this.#events.splice(0, this.#next)
        this.#next = 0
      }
      return Promise.resolve({ done: false, value })
    }
    if (this.#end === null) return new Promise((resolve) => this.#pendingReads.push(resolve))
    const { error } = this.#end
    // The error is delivered only once.
    this.#end = { error: null }
    return error === null ? Promise.resolve({ done: true, value: undefined }) : Promise.reject(error)
  }

  return(): Promise<Result<T>> {
    this.#events = []
    this.#next = 0
    this.end(null)
    this.#end = { error: null }
    return Promise.resolve({ done: true, value: undefined })
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}
