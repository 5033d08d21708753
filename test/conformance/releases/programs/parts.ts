// What the families of programs share.
import type { Job } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { describeError, summarize } from '../trace.ts'
import type { Place, World } from '../world.ts'

/** A generator of plans, which are JSON, and the code that runs one through the public API. */
export interface Family<Plan> {
  readonly plans: fc.Arbitrary<Plan>
  run(world: World, plan: Plan): Promise<void>
}

export const family = <Plan>(plans: fc.Arbitrary<Plan>, run: Family<Plan>['run']): Family<Plan> => ({ plans, run })

export const oneOf = <const T extends unknown[]>(...values: T): fc.Arbitrary<T[number]> => fc.constantFrom(...values)
export const between = (min: number, max: number): fc.Arbitrary<number> => fc.integer({ min, max })
export const listOf = <T>(one: fc.Arbitrary<T>, minLength: number, maxLength: number): fc.Arbitrary<T[]> =>
  fc.array(one, { minLength, maxLength, size: 'max' })
export const places: fc.Arbitrary<Place> = oneOf('page', 'runner')
export const rarely: fc.Arbitrary<boolean> = oneOf(false, false, false, true)

export const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

/** Milliseconds after which everything that a call has set off has long happened. */
export const SETTLE = 5000

/** Waits until a job has stopped, and records all that it offers. */
export async function readJob({ trace }: World, name: string, job: Job<unknown>): Promise<void> {
  const loop = async (): Promise<void> => {
    let previous = -1
    for await (const { index, value } of job.results({ ordered: true })) {
      trace.set(`outcome of ${name}.${index}`, await summarize(value))
      if (index <= previous) trace.append(`disorder in ${name}`, index)
      previous = index
    }
  }
  // Which of several failures is the first depends on timing.
  const codeOf = (error: { code: string }): string => error.code
  await trace.outcome(`loop of ${name}`, loop().catch(codeOf))
  await trace.outcome(`result of ${name}`, job.result().catch(codeOf))
  const counts = job
    .progress()
    .then(({ total, open, done, failed, cancelled, inputs }) => ({ total, open, done, failed, cancelled, inputs }))
  await trace.outcome(`progress of ${name}`, counts)
  for (const { index, failure } of await job.failures())
    trace.set(`outcome of ${name}.${index}`, `TaskFailed ${describeError(failure)}`)
}
