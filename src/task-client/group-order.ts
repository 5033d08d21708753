/** The position of one `add` call among the calls for its group. */
export interface GroupPlace {
  /** Resolves when all earlier calls have ended. Undefined if none is in progress. */
  readonly after: Promise<void> | undefined
  /** Must be called once the task is written, or the call has failed. */
  leave(): void
}

/**
 * Tracks the order of `add` calls within each group, starting at a call with files. Such a call may
 * take minutes, and later calls would overtake it. Only the tasks of a group that is configured as
 * `ordered` actually wait for the earlier calls.
 */
export class GroupOrder {
  /** For each group, resolves when its latest call and all before it have ended. */
  readonly #latest = new Map<string, Promise<void>>()

  /** Registers a call. Returns null if neither it nor a pending earlier call has files. */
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
