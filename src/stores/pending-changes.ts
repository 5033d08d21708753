/**
 * The optimistic changes of a value, oldest first. It remembers their result, so that a burst of
 * changes applies each one once, and not all earlier ones again.
 */
export class PendingChanges<C extends { apply(current: unknown): unknown }> {
  readonly #changes: C[] = []
  /** The result of applying the oldest `count` changes to `stored`. */
  #applied: { readonly stored: unknown; count: number; value: unknown } | null = null

  get all(): readonly C[] {
    return this.#changes
  }

  add(change: C): void {
    this.#changes.push(change)
  }

  removeOldest(count: number): void {
    this.#changes.splice(0, count)
    this.#applied = null
  }

  /** Returns the value to show while these changes are pending. */
  applyTo(stored: unknown): unknown {
    if (this.#applied === null || !Object.is(this.#applied.stored, stored))
      this.#applied = { stored, count: 0, value: stored }
    const applied = this.#applied
    while (applied.count < this.#changes.length) {
      try {
        applied.value = this.#changes[applied.count++]?.apply(applied.value)
      } catch {
        // The write runs this change too, and reports its error.
      }
    }
    return applied.value
  }
}
