import { flagOf, LIMIT_NAMES, type LimitName } from './limits.ts'

/**
 * Why the signaling server refused a request: the name of the limit that was reached, or another
 * cause. `founding.topicsMax` limits how many ensembles the server remembers. `splitLink` means
 * that the two ends of a relayed connection reached different server processes.
 */
export const REFUSAL_REASONS = [
  ...LIMIT_NAMES,
  'founding.topicsMax',
  'quota',
  'origin',
  'unauthorized',
  'path',
  'badMessage',
  'splitLink',
  'storeFailed',
  'iceFailed',
  'stunRate',
] as const
export type RefusalReason = (typeof REFUSAL_REASONS)[number]

/** Masks the passwords and tokens of the URLs and connection strings in a message. */
export const withoutSecrets = (message: string): string =>
  message.replace(/(:\/+[^\s:/]*:)\S+@/g, '$1***@').replace(/\b(password|token)=[^\s&]+/gi, '$1=***')

/** A cause is reported at most once in this many milliseconds. */
const REPORT_EVERY = 60_000

/**
 * Counts the requests that a server has refused, and reports them to its operator without flooding
 * the log.
 */
export class Refusals {
  readonly counts: Partial<Record<RefusalReason, number>> = {}
  readonly #reportedAt = new Map<string, number>()
  readonly #notice: (message: string) => void

  constructor(notice: (message: string) => void) {
    this.#notice = notice
  }

  count(reason: RefusalReason): void {
    this.counts[reason] = (this.counts[reason] ?? 0) + 1
  }

  report(reason: RefusalReason | 'authorizeFailed', message: string): void {
    const now = performance.now()
    if (now - (this.#reportedAt.get(reason) ?? Number.NEGATIVE_INFINITY) < REPORT_EVERY) return
    this.#reportedAt.set(reason, now)
    this.#notice(withoutSecrets(message))
  }

  /** Counts and reports a refusal. */
  note(reason: RefusalReason, message: string): void {
    this.count(reason)
    this.report(reason, message)
  }

  wrongOrigin(origin: string): void {
    const shown = JSON.stringify(origin.slice(0, 100))
    this.note(
      'origin',
      `A page of ${shown} was refused: its origin is not listed (origins, --origin, TABKEEPER_ORIGIN).`,
    )
  }

  wrongToken(): void {
    this.note(
      'unauthorized',
      'A connection was refused: its token is missing or wrong (token, --token, TABKEEPER_TOKEN).',
    )
  }

  /** Counts and reports a refusal at a limit. The report names the option that raises the limit. */
  atLimit(option: LimitName | 'founding.topicsMax', what: string): void {
    this.note(option, `${what} (${option}, --${flagOf(option)}).`)
  }
}
