import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { LogDisk } from './log-disk.ts'

const DAYS = 'days'
const DAY_MS = 24 * 3_600_000

/**
 * Counts the days on which a server ran, across its starts. Only on these could a page visit its
 * log. So a server that was off for a month takes no ensemble for abandoned, and a clock that jumps
 * counts as one day.
 */
export class UptimeDays {
  readonly #disk: LogDisk
  /** The date of the last day that was counted, in days since 1970. */
  #date = 0
  #count = 0

  private constructor(disk: LogDisk) {
    this.#disk = disk
  }

  static async read(disk: LogDisk): Promise<UptimeDays> {
    const days = new UptimeDays(disk)
    const stored = await disk.get(DAYS)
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
    this.#disk.change(DAYS, utf8(JSON.stringify([date, this.#count])))
  }
}
