import { flagOf, type LimitName } from './limits.ts'

/**
 * Why the signaling server refused a request: the name of the limit that was reached, or another
 * cause. `founding.topicsMax` limits how many ensembles the server remembers. `splitLink` means
 * that the two ends of a relayed connection reached different server processes.
 */
export type RefusalReason =
  | LimitName
  | 'founding.topicsMax'
  | 'quota'
  | 'origin'
  | 'unauthorized'
  | 'badMessage'
  | 'splitLink'
  | 'storeFailed'

/** A cause is reported at most once in this many milliseconds. */
const REPORT_EVERY = 60_000

/**
 * Counts the requests that a server has refused, and reports them to its operator without flooding
 * the log.
 */
export class Refusals {
  readonly counts: Partial<Record<RefusalReason, number>> = {}
  readonly #reportedAt = new Map<RefusalReason, number>()
  readonly #notice: (message: string) => void

  constructor(notice: (message: string) => void) {
    this.#notice = notice
  }

  count(reason: RefusalReason): void {
    this.counts[reason] = (this.counts[reason] ?? 0) + 1
  }

  report(reason: RefusalReason, message: string): void {
    const now = performance.now()
    if (now - (this.#reportedAt.get(reason) ?? Number.NEGATIVE_INFINITY) < REPORT_EVERY) return
    this.#reportedAt.set(reason, now)
    this.#notice(message)
  }

  /** Counts and reports a refusal at a limit. The report names the option that raises the limit. */
  atLimit(option: LimitName | 'founding.topicsMax', what: string): void {
    this.count(option)
    this.report(option, `${what} (${option}, --${flagOf(option)}).`)
  }
}
