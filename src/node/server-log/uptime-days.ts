import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { LogFolder } from './folder.ts'

const DAYS = 'days'
const DAY_MS = 24 * 3_600_000

/**
 * Counts the days on which a server ran, across its starts. Only on these could a page visit its
 * log. So a server that was off for a month takes no ensemble for abandoned, and a clock that jumps
 * counts as one day.
 */
export class UptimeDays {
  readonly #folder: LogFolder
  /** The date of the last day that was counted, in days since 1970. */
  #date = 0
  #count = 0

  private constructor(folder: LogFolder) {
    this.#folder = folder
  }

  static async read(folder: LogFolder): Promise<UptimeDays> {
    const days = new UptimeDays(folder)
    const stored = await folder.get(DAYS)
    if (stored !== undefined) [days.#date, days.#count] = JSON.parse(fromUtf8(stored)) as [number, number]
    days.look()
    return days
  }

  /** The number of this day. */
  get today(): number {
    return this.#count
  }

  /** To be called several times a day. */
  look(): void {
    const date = Math.floor(Date.now() / DAY_MS)
    if (date === this.#date) return
    this.#date = date
    this.#count += 1
    this.#folder.change(DAYS, utf8(JSON.stringify([date, this.#count])))
  }
}
