import { type FromPool, LOG_LINES, type PoolScope } from './pool-message.ts'

/** A token bucket: so many messages may leave together, and one more after each MS_PER_MESSAGE. */
const BURST = 100
const MS_PER_MESSAGE = 10
/** Milliseconds after which reports that were held back are sent, unless the handler blocks. */
const HELD_MAX = 200

type Report = Extract<FromPool, { readonly kind: 'log' | 'progress' | 'save' }>

/**
 * Keeps the reports of one run from flooding its page. Beyond the rate, only the latest lines,
 * progress and checkpoint are sent, which are all that the task's record would keep.
 */
export class ReportLimiter {
  /** How many reports there were. */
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
    // What the handler has started may report after its end. The page would take it for the next
    // run's.
    if (this.#isClosed) return
    this.count++
    if (message.kind !== 'log') this.#latest.set(message.kind, message)
    else if (this.#lines.push(message) > LOG_LINES) this.#lines.shift()
    const now = this.#scope.performance.now()
    this.#tokens = Math.min(BURST, this.#tokens + (now - this.#countedAt) / MS_PER_MESSAGE)
    this.#countedAt = now
    if (this.#tokens >= this.#lines.length + this.#latest.size) return this.#flush()
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#scope.setTimeout(() => {
      this.#hasTimer = false
      this.#flush()
    }, HELD_MAX)
  }

  close(): void {
    this.#flush()
    this.#isClosed = true
  }

  #flush(): void {
    const messages = [...this.#lines.splice(0), ...this.#latest.values()]
    this.#latest.clear()
    this.#tokens = Math.max(0, this.#tokens - messages.length)
    for (const message of messages) this.#scope.postMessage(message)
  }
}
