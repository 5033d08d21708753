/**
 * A priority queue, ordered by `before`. Items that arrive in order, as most tasks do, are appended
 * to a sorted list in O(1). The others go into a binary heap.
 */
export class Heap<T> {
  readonly #before: (a: T, b: T) => boolean
  readonly #heap: T[] = []
  /** Sorted, from `#head` on. Items before that have been taken. */
  #sorted: T[] = []
  #head = 0

  constructor(before: (a: T, b: T) => boolean) {
    this.#before = before
  }

  get size(): number {
    return this.#heap.length + this.#sorted.length - this.#head
  }

  peek(): T | undefined {
    return this.#isSortedFirst() ? this.#sorted[this.#head] : this.#heap[0]
  }

  #isSortedFirst(): boolean {
    if (this.#head === this.#sorted.length) return false
    return this.#heap.length === 0 || !this.#before(this.#heap[0] as T, this.#sorted[this.#head] as T)
  }

  push(item: T): void {
    const sorted = this.#sorted
    if (this.#head === sorted.length || !this.#before(item, sorted.at(-1) as T)) sorted.push(item)
    else this.#pushHeap(item)
  }

  #pushHeap(item: T): void {
    const heap = this.#heap
    let at = heap.push(item) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      const above = heap[parent] as T
      if (!this.#before(item, above)) break
      heap[at] = above
      at = parent
    }
    heap[at] = item
  }

  /** Keeps only the items for which `isLive` is true. */
  sweep(isLive: (item: T) => boolean): void {
    const sorted = this.#sorted.slice(this.#head)
    this.#sorted = sorted.filter(isLive)
    this.#head = 0
    for (const item of this.#heap.splice(0)) if (isLive(item)) this.#pushHeap(item)
  }

  pop(): T | undefined {
    return this.#isSortedFirst() ? this.#popSorted() : this.#popHeap()
  }

  #popSorted(): T | undefined {
    const first = this.#sorted[this.#head++]
    if (this.#head * 2 > this.#sorted.length) {
      this.#sorted = this.#sorted.slice(this.#head)
      this.#head = 0
    }
    return first
  }

  #popHeap(): T | undefined {
    const heap = this.#heap
    const top = heap[0]
    const last = heap.pop()
    if (last === undefined || heap.length === 0) return top
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && this.#before(heap[child + 1] as T, heap[child] as T)) child++
      if (!this.#before(heap[child] as T, last)) break
      heap[at] = heap[child] as T
      at = child
    }
    heap[at] = last
    return top
  }
}
