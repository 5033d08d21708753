/**
 * A handler that holds up its page for less than this, in milliseconds, is done before another page
 * could have the task.
 */
const QUICK_MS = 0.5
/**
 * How many microtasks a handler may take that waits for nothing, with schemas and files around it.
 */
const MICROTASKS = 40
/** So many quick runs make up for one surprise. */
const SURPRISE = 8
/**
 * After many quick runs, so many surprises in a row are enough: a single one may be the browser's,
 * which collects garbage or gives the processor to another program.
 */
const SURPRISES = 4

/**
 * Which kinds of tasks the handlers of this page do so quickly that the page had better run them
 * itself than wait until another one can. All others are spread over the pages.
 */
export class QuickTasks {
  readonly #scores = new Map<string, number>()

  has(name: string): boolean {
    return (this.#scores.get(name) ?? 0) > 0
  }

  /** A handler has held up the page for `ms` milliseconds, and gives its result by `running`. */
  async began(name: string, ms: number, running: Promise<unknown>): Promise<void> {
    if (ms < QUICK_MS && (await settlesImmediately(running))) this.endedAtOnce(name, ms)
  }

  /** A run has held up the page for `ms` milliseconds, and was over then. */
  endedAtOnce(name: string, ms: number): void {
    if (ms >= QUICK_MS) return
    this.#scores.set(name, Math.min(SURPRISES * SURPRISE, (this.#scores.get(name) ?? 0) + 1))
  }

  /**
   * A run that was to be quick was not: it went on, took longer or failed. `isInVain`: it has to
   * run again, and more such runs must not follow.
   */
  surprised(name: string, isInVain: boolean): void {
    const score = this.#scores.get(name) ?? 0
    this.#scores.set(name, (isInVain ? Math.min(score, 0) : score) - SURPRISE)
  }
}

/**
 * Does the promise resolve without waiting for anything but other promises? Microtasks are counted,
 * because a busy page takes long for each.
 */
export async function settlesImmediately(running: Promise<unknown>): Promise<boolean> {
  let end: boolean | null = null
  running.then(
    () => {
      end = true
    },
    () => {
      end = false
    },
  )
  for (let i = 0; i < MICROTASKS && end === null; i++) await null
  return end === true
}
