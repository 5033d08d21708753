import { type Result, stolenDuring } from './report.ts'
import type { Sample, Workload } from './workload.ts'

/** An ensemble that is ready for the work of one client. */
export interface Contender {
  readonly name: string
  readonly version: string
  run(workload: Workload): Promise<Sample>
  stop(): Promise<void>
}

/**
 * Runs the same workload on several contenders. The rounds alternate, so that other load on the
 * machine affects all of them alike, and only one works at a time, because they share the cores.
 * Returns each contender's results, in the contenders' order.
 */
export async function contest(
  contenders: readonly Contender[],
  workloads: readonly Workload[],
  roundsEach: number,
): Promise<Result[][]> {
  const results: Result[][] = contenders.map(() => [])
  for (const workload of workloads) {
    const samples: Sample[][] = contenders.map(() => [])
    const stolen = await stolenDuring(async () => {
      for (let round = 0; round < roundsEach; round++) {
        for (const [index, contender] of contenders.entries()) samples[index]?.push(await contender.run(workload))
      }
    })
    for (const [index, { name }] of contenders.entries()) {
      results[index]?.push({ ensemble: name, workload, rounds: samples[index] ?? [], stolen })
    }
  }
  return results
}
