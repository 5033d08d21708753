import { Random } from './random.ts'
import type { World } from './world.ts'

/**
 * Random faults, each with a name and a number (`crash#3`). The time and the effects of each fault
 * come from a random stream of its own, so that leaving one out does not change the others. That
 * allows to shrink a failing life by leaving faults out.
 */
export class RandomFaults {
  readonly #world: World
  readonly #only: ReadonlySet<string> | null
  readonly #over: () => boolean
  /** The faults that happened, in order. */
  readonly happened: string[] = []

  /** `only`: if not null, all other faults are left out. */
  constructor(world: World, only: ReadonlySet<string> | null, over: () => boolean) {
    this.#world = world
    this.#only = only
    this.#over = over
  }

  /** Lets a fault happen `perSecond` times a second on average. */
  every(name: string, perSecond: number, what: (random: Random) => void): void {
    if (perSecond === 0) return
    const times = this.#world.random(`times ${name}`)
    let number = 0
    const wait = (): void =>
      this.#world.after(1 + times.exp(1000 / perSecond), null, () => {
        if (this.#over()) return
        const id = `${name}#${++number}`
        if (this.#only === null || this.#only.has(id)) {
          this.happened.push(id)
          what(new Random(this.#world.seed, id))
        }
        wait()
      })
    wait()
  }
}
