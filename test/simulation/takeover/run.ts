import type { WitnessReport } from '../witness/scene.ts'
import { OwnerRun } from './owner-run.ts'
import { SessionRun } from './session-run.ts'

/** One seed of the profile `takeover`. Only every ninth has sessions, because those take long. */
export class TakeoverRun {
  readonly #run: OwnerRun | SessionRun

  constructor(seed: number, only: readonly string[] | null = null) {
    this.#run = seed % 9 === 4 ? new SessionRun(seed, only) : new OwnerRun(seed, only)
  }

  live(): Promise<WitnessReport> {
    return this.#run.live()
  }
}
