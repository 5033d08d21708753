import type { Random } from '../random.ts'
import type { World } from '../world.ts'

const SECOND = 1000
const HOUR = 3600 * SECOND
/** How far clocks are ahead, in milliseconds. */
const AHEAD = [0, 0, 2 * SECOND, -2 * SECOND, HOUR, -HOUR, 24 * HOUR] as const

/**
 * The wall clocks of the machines. In half of all simulations some are wrong, and some of those are
 * set right later.
 */
export class WrongClocks {
  readonly #world: World
  readonly #random: Random
  readonly #areWrong: boolean
  readonly #replicas = new Map<number, () => number>()

  constructor(world: World) {
    this.#world = world
    this.#random = world.random('clocks')
    this.#areWrong = this.#random.is(0.5)
  }

  #draw(): () => number {
    if (!this.#areWrong) return () => 0
    const ahead = this.#random.pick(AHEAD)
    const setAt = this.#random.is(0.3) ? this.#world.now + this.#random.int(0, 20 * SECOND) : Number.POSITIVE_INFINITY
    return () => (this.#world.now < setAt ? ahead : 0)
  }

  /**
   * How far the clock of a replica's machine is ahead, and so that of its dispatcher, in
   * milliseconds.
   */
  ahead(replica: number): number {
    const known = this.#replicas.get(replica) ?? this.#draw()
    this.#replicas.set(replica, known)
    return known()
  }

  /** The same for a page on another machine. */
  ofPage(): () => number {
    return this.#draw()
  }
}
