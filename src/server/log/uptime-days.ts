import { type Store, textOf } from '../store.ts'

const DAYS = 'days'
export const DAY_MS: number = 24 * 3_600_000

/**
 * Counts the days on which a server ran, across restarts. Logs expire by this count, because pages
 * can only use them on such days. So a server that was off for a month does not consider its
 * ensembles abandoned, and a jump of the clock counts as one day.
 */
export class UptimeDays {
  readonly #store: Store | null
  /** The date of the last `look`, in days since 1970. */
  #date = 0
  /** The number of the current day in this count. */
  today = 0

  /** Without a store, every calendar day counts. */
  constructor(store: Store | null) {
    this.#store = store
  }

  /** Updates `today`. Call it several times a day. */
  async look(): Promise<void> {
    const date = Math.floor(Date.now() / DAY_MS)
    if (date === this.#date) return
    this.today = this.#store === null ? date : await count(this.#store, date)
    this.#date = date
  }
}

/**
 * Counts `date` unless it is counted already, and returns the total. The store holds `[last counted
 * date, total]`.
 */
async function count(store: Store, date: number): Promise<number> {
  for (;;) {
    const expected = textOf(await store.get(DAYS))
    const [counted, days] = JSON.parse(expected ?? '[0,0]') as [number, number]
    // Around midnight, another process may be a day ahead.
    if (counted === date || counted === date + 1) return days
    if (await store.swap({ key: DAYS, expected, value: JSON.stringify([date, days + 1]) })) return days + 1
  }
}
