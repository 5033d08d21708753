import { isDeepStrictEqual } from 'node:util'
import type { Build } from './builds.ts'
import type { Case } from './options/parts.ts'
import { type Program, runProgram } from './programs.ts'
import { TIMES } from './trace.ts'
import { type Timing, World } from './world.ts'

const GENERATED: Timing = { seed: 1, roundTrip: 100 }
/** The round trips of a case are short, so that its times show only deliberate waits. */
const FIXED: Timing = { seed: 1, roundTrip: 2 }
/** Two times count as equal within this many milliseconds, which is 20 round trips of a case. */
const TOLERANCE = 40
const COSTS = ['transactions', 'milliseconds']

/** A program's observations by name, including the costs of a generated one. */
export type Observed = Readonly<Record<string, unknown>>

export interface Difference {
  readonly name: string
  readonly before: unknown
  readonly after: unknown
}

/** Runs a program. If it throws or hangs, the observation `aborted` has the error. */
export async function observe(build: Build, program: Program | Case, timing?: Timing): Promise<Observed> {
  const world = new World(build, timing ?? ('family' in program ? GENERATED : FIXED))
  try {
    if ('family' in program) {
      await world.time.run(runProgram(world, program))
      return { ...world.trace.seen, ...(await world.time.run(world.cost())) }
    }
    world.fraction = 0.5
    await world.time.run(program.run(world))
    return { ...world.trace.seen }
  } catch (error) {
    return { ...world.trace.seen, aborted: (error as Error).stack ?? String(error) }
  }
}

/** Compares two values of an observation: times within the tolerance, and all else exactly. */
export function areAlike(name: string, one: unknown, other: unknown): boolean {
  if (!name.startsWith(TIMES) || !Array.isArray(one) || !Array.isArray(other)) return isDeepStrictEqual(one, other)
  return one.length === other.length && one.every((time, at) => Math.abs(time - other[at]) <= TOLERANCE)
}

/** Lists the observations that differ, and the costs that have more than doubled. */
export function differences(before: Observed, after: Observed): Difference[] {
  return Object.keys({ ...before, ...after })
    .map((name) => ({ name, before: before[name], after: after[name] }))
    .filter(({ name, before, after }) => {
      if (COSTS.includes(name)) return Number(after) > 2 * Number(before)
      // A program that breaks off on both builds has compared too little.
      return name === 'aborted' || !areAlike(name, before, after)
    })
}
