import { isDeepStrictEqual } from 'node:util'
import type { Build } from './builds.ts'
import { type Program, runProgram } from './programs.ts'
import { type Timing, World } from './world.ts'

const TIMING: Timing = { seed: 1, roundTrip: 100 }
const COSTS = ['transactions', 'milliseconds']

/** A program's observations by name, including its costs. */
export type Observed = Readonly<Record<string, unknown>>

export interface Difference {
  readonly name: string
  readonly before: unknown
  readonly after: unknown
}

/** Runs a program. If it throws or hangs, the observation `aborted` has the error. */
export async function observe(build: Build, program: Program, timing = TIMING): Promise<Observed> {
  const world = new World(build, timing)
  try {
    await world.time.run(runProgram(world, program))
    return { ...world.trace.seen, ...(await world.time.run(world.cost())) }
  } catch (error) {
    return { ...world.trace.seen, aborted: (error as Error).stack ?? String(error) }
  }
}

/** Lists the observations that differ, and the costs that have more than doubled. */
export function differences(before: Observed, after: Observed): Difference[] {
  return Object.keys({ ...before, ...after })
    .map((name) => ({ name, before: before[name], after: after[name] }))
    .filter(({ name, before, after }) => {
      if (COSTS.includes(name)) return Number(after) > 2 * Number(before)
      // A program that breaks off on both builds has compared too little.
      return name === 'aborted' || !isDeepStrictEqual(before, after)
    })
}
