/** The shortest pause between two reads, in milliseconds. */
const PAUSE_MIN = 1000
/**
 * The pause is this many times as long as a read takes, so that inspecting a large queue does not
 * slow it down. The first read does not count, because it may have to load code.
 */
const PAUSE_FACTOR = 20
/** The longest pause, in milliseconds. A read may have been slow only for lack of a connection. */
const PAUSE_MAX = 15_000

/** A polling loop that `turn` switches on and off. Its reads never overlap. */
export class Repeat {
  readonly #read: (signal: AbortSignal) => Promise<void>
  #on: AbortController | null = null
  #wake = (): void => undefined
  #isHurried = false
  /** Resolves when the latest read has finished. */
  #reading: Promise<void> = Promise.resolve()

  /** `read` must not reject. */
  constructor(read: (signal: AbortSignal) => Promise<void>) {
    this.#read = read
  }

  turn(on: boolean): void {
    if (on === (this.#on !== null)) return
    this.#on?.abort()
    this.#on = on ? new AbortController() : null
    this.#wake()
    if (this.#on !== null) void this.#run(this.#on.signal)
  }

  /** Reads immediately, or right after the read in progress. Has no effect while polling is off. */
  hurry(): void {
    this.#isHurried = true
    this.#wake()
  }

  async #run(signal: AbortSignal): Promise<void> {
    await this.#reading
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      this.#isHurried = false
      const began = performance.now()
      this.#reading = this.#read(signal)
      await this.#reading
      const took = isFirst ? 0 : performance.now() - began
      if (!signal.aborted && !this.#isHurried)
        await this.#sleep(Math.max(PAUSE_MIN, Math.min(PAUSE_FACTOR * took, PAUSE_MAX)))
    }
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }
}
