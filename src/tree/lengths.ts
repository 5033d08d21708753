/**
 * Tracks the string lengths of the paths in a set, as a filter for ancestor lookups: only an
 * ancestor with one of these lengths can be in the set. Otherwise every ancestor would have to be
 * sliced out and hashed, and a path may have thousands.
 */
export class PathLengths {
  readonly #counts = new Map<number, number>()

  add({ length }: string): void {
    this.#counts.set(length, (this.#counts.get(length) ?? 0) + 1)
  }

  delete({ length }: string): void {
    const left = (this.#counts.get(length) ?? 0) - 1
    if (left > 0) this.#counts.set(length, left)
    else this.#counts.delete(length)
  }

  /**
   * Returns the nearest ancestor of `path` that is shorter than `below` characters and has the
   * length of some path in the set, or null.
   */
  above(path: string, below: number = path.length): string | null {
    if (this.#counts.size === 0) return null
    for (let at = below; at > 1;) {
      at = Math.max(1, path.lastIndexOf('/', at - 1))
      if (this.#counts.has(at)) return path.slice(0, at)
    }
    return null
  }
}
