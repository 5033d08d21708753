import { DoubtfulRun } from './doubtful-run.ts'
import { WitnessRun } from './run.ts'

/** The life of this seed: with a server that forgets nothing, or with one that does, or lies. */
export const witnessRun = (seed: number, only: readonly string[] | null = null): WitnessRun | DoubtfulRun =>
  seed % 4 < 2 ? new WitnessRun(seed, only) : new DoubtfulRun(seed, only)
