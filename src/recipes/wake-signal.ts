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
}
