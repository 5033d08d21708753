import type { Clock } from '../client/clock.ts'

/**
 * Wakes a loop that waits for work. If `wake` is called while the loop is busy, the next `wait`
 * resolves immediately. Several such calls count as one.
 */
export class WakeSignal {
  #hasRung = false
  #wake: (() => void) | null = null

  wake(): void {
    this.#hasRung = true
    this.#wake?.()
  }

  /** Resolves at the next `wake`, or immediately if there was one since the last wait. */
  async wait(): Promise<void> {
    if (!this.#hasRung) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = null
    }
    this.#hasRung = false
  }

  /** Like `wait`, but resolves after `ms` milliseconds at the latest. */
  async waitAtMost(clock: Pick<Clock, 'after'>, ms: number): Promise<void> {
    const cancel = clock.after(Math.max(0, ms), () => this.wake())
    await this.wait()
    cancel()
  }
}
