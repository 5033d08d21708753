import type { TaskFacts } from '../task-facts.ts'
import { Heap } from './heap.ts'

/** An ended task. Void once it has changed. */
export interface EndedEntry {
  readonly facts: TaskFacts
  readonly isLive: () => boolean
}

/** Which ended tasks a queue keeps. Times are in milliseconds on the leader's clock. */
export interface Retention {
  /** The latest ones, by their number. */
  readonly keep: number
  /** In addition those that have ended after this time, while all together have at most `bytes`. */
  readonly recent: number
  readonly bytes: number
  /** But none that has ended before this time. */
  readonly old: number
  /** All that have ended after this time stay, whatever else is said. */
  readonly before: number
}

/**
 * Ended tasks in the order in which they ended. Some are *needed* although the queue need not keep
 * them: another task uses them, they have a lease, or their `keptUntil` has not come. These do not
 * count, and are not looked at again and again.
 */
export class EndedTasks {
  readonly #inOrder = new Heap<EndedEntry>((a, b) => a.facts.mzxid < b.facts.mzxid)
  readonly #needed = new Map<string, EndedEntry>()
  /** Those that are needed until their `keptUntil`. */
  readonly #kept = new Heap<TaskFacts>((a, b) => a.keptUntil < b.keptUntil)
  #count = 0
  #bytes = 0

  /** How many count towards the number that the queue keeps. */
  get size(): number {
    return this.#count - this.#needed.size
  }

  add(entry: EndedEntry): void {
    this.#count++
    this.#bytes += entry.facts.bytes
    this.#inOrder.push(entry)
  }

  /** The task waits again, or was deleted. */
  remove({ id, bytes }: TaskFacts): void {
    this.#count--
    if (!this.#needed.delete(id)) this.#bytes -= bytes
  }

  /** The task may no longer be needed, and can be deleted as any other. */
  release(id: string): void {
    const entry = this.#needed.get(id)
    if (entry === undefined) return
    this.#needed.delete(id)
    this.#bytes += entry.facts.bytes
    this.#inOrder.push(entry)
  }

  /** Releases those whose `keptUntil` has come. */
  promote(now: number): void {
    for (let first = this.#kept.peek(); first !== undefined && first.keptUntil <= now; first = this.#kept.peek()) {
      this.#kept.pop()
      this.release(first.id)
    }
  }

  /** The next task to delete, or null. The caller must remove it. */
  next(retention: Retention, now: number, isNeeded: (id: string) => boolean): TaskFacts | null {
    const { keep, recent, bytes, old, before } = retention
    for (let first = this.#inOrder.peek(); first !== undefined; first = this.#inOrder.peek()) {
      const { facts } = first
      const isSurplus = this.size > keep && (facts.mtime < recent || this.#bytes > bytes)
      if (first.isLive() && (facts.mtime > before || (!isSurplus && facts.mtime >= old))) return null
      this.#inOrder.pop()
      if (!first.isLive()) continue
      const isKept = facts.keptUntil > now
      if (isKept) this.#kept.push(facts)
      if (!isKept && !isNeeded(facts.id)) return facts
      this.#needed.set(facts.id, first)
      this.#bytes -= facts.bytes
    }
    return null
  }
}
