import { Random } from './random.ts'

/**
 * The replica or client to which an event belongs. The event waits while its owner is frozen, and
 * is dropped if its owner has crashed since.
 */
export interface Owner {
  readonly boot: number
  readonly frozen: boolean
  readonly backlog: (() => void)[]
}

interface Scheduled {
  readonly at: number
  readonly order: number
  readonly seq: number
  readonly owner: Owner | null
  readonly boot: number
  readonly run: () => void
}

const before = (a: Scheduled, b: Scheduled): boolean =>
  a.at !== b.at ? a.at < b.at : a.order !== b.order ? a.order < b.order : a.seq < b.seq

/**
 * Virtual time and the single queue of events. Everything in a simulated life happens in one thread
 * and in one order.
 */
export class World {
  readonly seed: number
  now = 0
  events = 0
  readonly #heap: Scheduled[] = []
  readonly #ties: Random
  readonly #shuffleTies: boolean
  #seq = 0
  readonly #streams = new Map<string, Random>()
  /** An FNV hash over everything that happened. Two runs of a seed must agree on it. */
  trace = 2166136261
  /** The milliseconds by which the wall clock of a replica's machine is ahead. */
  ahead: (replica: number) => number = () => 0
  /** Called when the life is over: what ends then leaves nothing in the process. */
  readonly atEnd: (() => void)[] = []

  constructor(seed: number, shuffleTies: boolean) {
    this.seed = seed
    this.#ties = new Random(seed, 'ties')
    this.#shuffleTies = shuffleTies
  }

  random(stream: string): Random {
    let random = this.#streams.get(stream)
    if (random === undefined) {
      random = new Random(this.seed, stream)
      this.#streams.set(stream, random)
    }
    return random
  }

  note(word: number): void {
    this.trace = Math.imul(this.trace ^ (word | 0), 16777619)
  }

  at(time: number, owner: Owner | null, run: () => void): void {
    const event: Scheduled = {
      at: Math.max(time, this.now),
      order: this.#shuffleTies ? this.#ties.uint() : 0,
      seq: this.#seq++,
      owner,
      boot: owner?.boot ?? 0,
      run,
    }
    const heap = this.#heap
    let i = heap.push(event) - 1
    while (i > 0) {
      const parent = (i - 1) >> 1
      if (!before(event, heap[parent] as Scheduled)) break
      heap[i] = heap[parent] as Scheduled
      i = parent
    }
    heap[i] = event
  }

  after(ms: number, owner: Owner | null, run: () => void): void {
    this.at(this.now + ms, owner, run)
  }

  #pop(): Scheduled | undefined {
    const heap = this.#heap
    const top = heap[0]
    const last = heap.pop()
    if (top === undefined || last === undefined || heap.length === 0) return top
    let i = 0
    for (;;) {
      let child = 2 * i + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && before(heap[child + 1] as Scheduled, heap[child] as Scheduled)) child++
      if (!before(heap[child] as Scheduled, last)) break
      heap[i] = heap[child] as Scheduled
      i = child
    }
    heap[i] = last
    return top
  }

  /**
   * Runs until virtual time reaches `until`, or until `stop`, which is called after every event,
   * returns true.
   */
  async run(until: number, stop: () => boolean = () => false): Promise<void> {
    while (this.#heap.length > 0 && (this.#heap[0] as Scheduled).at <= until) {
      const event = this.#pop() as Scheduled
      this.now = event.at
      const { owner } = event
      if (owner !== null && owner.boot !== event.boot) continue
      if (owner?.frozen === true) {
        owner.backlog.push(event.run)
        continue
      }
      this.events++
      event.run()
      await settled()
      if (stop()) return
    }
    this.now = Math.max(this.now, until)
  }
}

/**
 * Resolves when all microtasks have run. Node handles its queue of ticks only then, and a tick
 * costs a tenth of a turn of the event loop.
 */
const settled = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve))
