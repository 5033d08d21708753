import { FairQueue } from './fair-queue.ts'
import type { NodeId } from './messages.ts'

/**
 * A page's links to other pages, beside that to its replica. They carry only what the two pages say
 * to each other, so no announcement names them, and nothing is passed on.
 */
export class DirectLinks {
  /** Pages for which something may wait. The host empties it. */
  readonly ready = new Set<NodeId>()
  readonly #self: NodeId
  readonly #links = new Map<NodeId, FairQueue>()

  constructor(self: NodeId) {
    this.#self = self
  }

  opened(page: NodeId): void {
    this.#links.set(page, new FairQueue())
  }

  closed(page: NodeId): void {
    this.#links.delete(page)
    this.ready.delete(page)
  }

  has(page: NodeId): boolean {
    return this.#links.has(page)
  }

  next(page: NodeId): Uint8Array | null {
    return this.#links.get(page)?.next() ?? null
  }

  /** What is too much for the link is lost, and the numbers show it. */
  push(page: NodeId, bytes: Uint8Array): void {
    if (this.#links.get(page)?.push(this.#self, bytes) === true) this.ready.add(page)
  }

  bytesFor(page: NodeId): number {
    return this.#links.get(page)?.bytesOf(this.#self) ?? 0
  }
}
