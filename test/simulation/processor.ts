import type { World } from './world.ts'

/**
 * A thread in virtual time, on which work takes time. While it is busy, the events of its owners
 * wait in `backlog`, and then run in order.
 */
export class Processor {
  readonly backlog: (() => void)[] = []
  readonly #world: World
  #busyUntil = 0
  #isDraining = false

  constructor(world: World) {
    this.#world = world
  }

  get isBusy(): boolean {
    return this.#isDraining
  }

  /** Keeps the thread busy for `ms` more milliseconds. */
  work(ms: number): void {
    if (ms === 0) return
    this.#busyUntil = Math.max(this.#busyUntil, this.#world.now) + ms
    if (this.#isDraining) return
    this.#isDraining = true
    this.#drain()
  }

  #drain(): void {
    this.#world.at(this.#busyUntil, null, () => {
      this.backlog.shift()?.()
      this.#isDraining = this.backlog.length > 0 || this.#busyUntil > this.#world.now
      if (this.#isDraining) this.#drain()
    })
  }
}
