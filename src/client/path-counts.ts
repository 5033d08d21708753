/** A reference count for each path, for example of its unanswered requests. */
export class PathCounts {
  readonly #counts = new Map<string, number>()

  has(path: string): boolean {
    return this.#counts.has(path)
  }

  paths(): string[] {
    return [...this.#counts.keys()]
  }

  /** Increments the path's count. Returns a function that decrements it, to be called once. */
  add(path: string): () => void {
    this.#counts.set(path, (this.#counts.get(path) ?? 0) + 1)
    return () => {
      const left = (this.#counts.get(path) ?? 0) - 1
      if (left > 0) this.#counts.set(path, left)
      else this.#counts.delete(path)
    }
  }
}
