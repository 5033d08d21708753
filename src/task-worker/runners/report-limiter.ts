import { type FromPool, LOG_LINES, type PoolScope } from './pool-message.ts'

/**
 * A token bucket allows a burst of this many messages, and refills one token every MS_PER_MESSAGE.
 */
const BURST = 100
const MS_PER_MESSAGE = 10
/**
 * Reports over the rate limit are held back for this many milliseconds, or longer if the handler
 * blocks the thread.
 */
const HELD_MAX = 200

type Report = Extract<FromPool, { readonly kind: 'log' | 'progress' | 'save' }>

/**
 * Keeps a handler in a Web Worker from flooding its page with reports (log lines, progress and
 * checkpoints). Above the rate limit, only the latest ones are sent, which is all that the task's
 * record would keep anyway.
 */
export class ReportLimiter {
  /** The number of reports so far, including dropped ones. */
  count = 0
  readonly #scope: PoolScope
  readonly #lines: Report[] = []
  readonly #latest = new Map<string, Report>()
  #tokens = BURST
  #countedAt: number
  #hasTimer = false
  #isClosed = false

  constructor(scope: PoolScope) {
    this.#scope = scope
    this.#countedAt = scope.performance.now()
  }

  report(message: Report): void {
    // Asynchronous code that the handler started may report after the run has ended. Drop such a
    // report, because the page would attribute it to the next run.
    if (this.#isClosed) return
    this.count++
    if (message.kind !== 'log') this.#latest.set(message.kind, message)
    else if (this.#lines.push(message) > LOG_LINES) this.#lines.shift()
    const now = this.#scope.performance.now()
    this.#tokens = Math.min(BURST, this.#tokens + (now - this.#countedAt) / MS_PER_MESSAGE)
    this.#countedAt = now
    if (this.#tokens >= this.#lines.length + this.#latest.size) return this.flush()
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#scope.setTimeout(() => {
      this.#hasTimer = false
      this.flush()
    }, HELD_MAX)
  }

  close(): void {
    this.flush()
    this.#isClosed = true
  }

  flush(): void {
    const messages = [...this.#lines.splice(0), ...this.#latest.values()]
    this.#latest.clear()
    this.#tokens = Math.max(0, this.#tokens - messages.length)
    for (const message of messages) this.#scope.postMessage(message)
  }
}
