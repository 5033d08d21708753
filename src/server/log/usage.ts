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

/** By how many bytes and logs an owner's usage has changed. */
export interface UsageChange extends Weight {
  readonly logs: number
}

/** The total size of the stored logs, overall and by owner, against which quotas are checked. */
export class Usage {
  bytes = 0
  /** The number of logs. */
  size = 0
  readonly #byOwner = new Map<string, number>()
  /** The changes by `replace` since the last `takeChanges`, by owner. */
  readonly #changes = new Map<string | undefined, UsageChange>()

  of(owner: string): number {
    return this.#byOwner.get(owner) ?? 0
  }

  add({ bytes, owner }: Weight, logs = Math.sign(bytes)): void {
    this.bytes += bytes
    this.size += logs
    if (owner === undefined) return
    const owned = this.of(owner) + bytes
    if (owned === 0) this.#byOwner.delete(owner)
    else this.#byOwner.set(owner, owned)
  }

  /** Counts a write of this process. */
  replace(before: Weight, after: Weight): void {
    for (const weight of [{ ...before, bytes: -before.bytes }, after]) {
      this.add(weight)
      const { owner } = weight
      const { bytes = 0, logs = 0 } = this.#changes.get(owner) ?? {}
      this.#changes.set(owner, { owner, bytes: bytes + weight.bytes, logs: logs + Math.sign(weight.bytes) })
    }
  }

  takeChanges(): readonly UsageChange[] {
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    return changes
  }
}
