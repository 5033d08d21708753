import type { Znode } from './znode.ts'

/**
 * A copy-on-write view of the tree at one moment, which a snapshot reads while the tree keeps
 * changing. Creating it costs O(1). When the tree first changes a node that has not been read yet,
 * it passes the old version to `keepReplaced`.
 *
 * A node's `serial` is its position in the order of creation. The view reads the nodes in that
 * order, so `#readUpTo` is enough to know which have been read. Each version of a node has an
 * `era`: the number of views that had been created when it was written. A version with a higher era
 * than this view's is too new for it.
 */
export class FrozenTree {
  readonly #nodes: Iterator<Znode>
  readonly #era: number
  readonly #serialMax: number
  #readUpTo = -1
  #replaced: Znode[] = []
  #allRead = false
  readonly #ended: (tree: FrozenTree) => void

  /**
   * `nodes` iterates over the live tree. The view includes the nodes up to `serialMax`, in their
   * versions up to `era`. `ended` is called when the tree no longer needs to call `keepReplaced`.
   */
  constructor(nodes: Iterator<Znode>, era: number, serialMax: number, ended: (tree: FrozenTree) => void) {
    this.#nodes = nodes
    this.#era = era
    this.#serialMax = serialMax
    this.#ended = ended
  }

  /**
   * Called before the tree replaces or removes this version of a node. Keeps it if still needed.
   */
  keepReplaced(node: Znode): void {
    if (node.era <= this.#era && node.serial > this.#readUpTo && !this.#allRead) this.#replaced.push(node)
  }

  /** Returns the next node, in no particular order, or null at the end. */
  next(): Znode | null {
    while (!this.#allRead) {
      const { value, done } = this.#nodes.next()
      if (done === true || value.serial > this.#serialMax) {
        this.#allRead = true
        this.#ended(this)
        break
      }
      this.#readUpTo = value.serial
      if (value.era <= this.#era) return value
    }
    return this.#replaced.pop() ?? null
  }

  /** Stops reading early, and releases the saved versions. */
  end(): void {
    this.#allRead = true
    this.#replaced = []
    this.#ended(this)
  }
}
