/**
 * Wakes a loop that waits for something to do. If it is rung while the loop is busy, the next
 * `wait` resolves at once; several rings count as one.
 */
export class WakeSignal {
  #hasRung = false
  #wake: (() => void) | null = null

  wake(): void {
    this.#hasRung = true
    this.#wake?.()
  }

  /** Resolves at the next ring, or at once if it rang since the last wait. */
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
