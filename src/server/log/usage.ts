import { footprint, type StoredLog } from './stored-log.ts'

/** What one log adds to the totals. */
export interface Weight {
  readonly bytes: number
  readonly owner: string | undefined
}

/**
 * A log with a `successor` was retired by a change of the ensemble's secret. It does not count
 * against its owner's quota, because the owner needs the space for the log that replaces it.
 */
export const weightOf = (log: StoredLog): Weight => ({
  bytes: footprint(log),
  owner: log.successor === undefined ? log.owner : undefined,
})

/** The total size of the stored logs, overall and by owner, against which quotas are checked. */
export class Usage {
  bytes = 0
  /** The number of logs. */
  size = 0
  readonly #byOwner = new Map<string, number>()

  of(owner: string): number {
    return this.#byOwner.get(owner) ?? 0
  }

  add({ bytes, owner }: Weight, sign: 1 | -1 = 1): void {
    if (bytes === 0) return
    this.bytes += sign * bytes
    this.size += sign
    if (owner === undefined) return
    const owned = this.of(owner) + sign * bytes
    if (owned === 0) this.#byOwner.delete(owner)
    else this.#byOwner.set(owner, owned)
  }

  replace(before: Weight, after: Weight): void {
    this.add(before, -1)
    this.add(after)
  }
}
