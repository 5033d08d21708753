/** The place of one call of `add` in its group. */
export interface GroupPlace {
  /** Resolves when all earlier calls have ended. Undefined: none is under way. */
  readonly after: Promise<void> | undefined
  /** To be called when the task is written, or will not be. */
  leave(): void
}

/**
 * Keeps the order of the calls within each group, from a call with files on. Such a call may take
 * minutes, so only tasks of an `ordered` group wait for the calls before them.
 */
export class GroupOrder {
  /** For each group, resolves when its latest call and all before it have ended. */
  readonly #latest = new Map<string, Promise<void>>()

  /** Null: the call has no files, and no call with files is before it. */
  enter(group: string, hasFiles: boolean): GroupPlace | null {
    const after = this.#latest.get(group)
    if (after === undefined && !hasFiles) return null
    let leave = (): void => undefined
    const left = new Promise<void>((resolve) => {
      leave = resolve
    })
    const latest = (after?.then(() => left) ?? left).then(() => {
      if (this.#latest.get(group) === latest) this.#latest.delete(group)
    })
    this.#latest.set(group, latest)
    return { after, leave }
  }
}
