import { footprint, type StoredLog } from './stored-log.ts'

/** What one log adds to the totals. */
export interface Weight {
  readonly bytes: number
  readonly owner: string | undefined
}

/** A retired log does not count for its owner, who needs the room for its successor. */
export const weightOf = (log: StoredLog): Weight => ({
  bytes: footprint(log),
  owner: log.successor === undefined ? log.owner : undefined,
})

/** The totals against which quotas are checked. */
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
