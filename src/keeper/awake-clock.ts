import text from 'virtual:worker/timers'
import type { Clock, TimerOrder } from '../client/clock.ts'
import { pageClock } from '../tab/page/clock.ts'

// Keep this on one line, so that every bundler detects the worker.
const fromFile = (): Worker => new Worker(new URL('../../workers/timers.js', import.meta.url), { type: 'module' })
/**
 * The fallback if the worker's file cannot be loaded, because the bundler left it out or it is
 * cross-origin.
 */
const fromText = (): Worker => new Worker(`data:text/javascript,${encodeURIComponent(text)}`, { type: 'module' })

interface Pending {
  /** When the timer fires, in the time of `pageClock`. */
  readonly at: number
  readonly wake: () => void
}

/**
 * The clock of a page without a replica, which has to keep its session alive by itself. Timers of a
 * hidden page fire once a minute (Chromium's intensive throttling), those of a worker do not. So
 * each timer runs in both, and the first to fire counts. Where no worker can start, only the page's
 * timers run.
 */
export class AwakeClock implements Clock {
  #worker: Worker | null = null
  readonly #pending = new Map<number, Pending>()
  #next = 1
  #closed = false

  constructor() {
    if (typeof Worker !== 'undefined') this.#use(fromFile, fromText)
  }

  now(): number {
    return pageClock.now()
  }

  after(ms: number, then: () => void): () => void {
    const id = this.#next++
    const timer = setTimeout(() => this.#wake(id), ms)
    const stop = (): boolean => {
      clearTimeout(timer)
      return this.#pending.delete(id)
    }
    const wake = (): void => {
      stop()
      then()
    }
    this.#pending.set(id, { at: this.now() + ms, wake })
    this.#order({ id, ms })
    return () => {
      if (stop()) this.#order({ id, ms: null })
    }
  }

  /** Terminates the worker. Timers continue to run in the page alone. */
  close(): void {
    this.#closed = true
    this.#worker?.terminate()
  }

  /** Starts a worker with `make`, or with `otherwise` if that fails. */
  #use(make: () => Worker, otherwise: (() => Worker) | null): void {
    const failed = (): void => {
      this.#worker = null
      if (otherwise !== null && !this.#closed) this.#use(otherwise, null)
    }
    try {
      this.#worker = make()
    } catch {
      return failed()
    }
    this.#worker.onmessage = ({ data }: MessageEvent<number>) => this.#wake(data)
    this.#worker.onerror = failed
    for (const [id, { at }] of this.#pending) this.#order({ id, ms: Math.max(0, at - this.now()) })
  }

  #wake(id: number): void {
    this.#pending.get(id)?.wake()
  }

  #order(order: TimerOrder): void {
    this.#worker?.postMessage(order)
  }
}
