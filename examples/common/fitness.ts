// Tests this device before it works, because one that computes wrongly spoils a share of every job.
import { useEffect, useState } from 'react'

export interface Fitness {
  /** True once the device has passed the test. */
  readonly isFit: boolean
  /** Why the device does not help, for the user. Null unless it has failed the test. */
  readonly problem: string | null
}

const WRONG =
  'This device does not help, because its browser scrambled a test picture. Protection against fingerprinting does that. Turn it off for this site and reload, or let another device do the work.'
const UNTESTED =
  'This device does not help, because it could not draw a test picture. Check the connection and reload, or use a newer browser.'

function runTest(): Promise<Fitness> {
  const worker = new Worker(new URL('./known-answer.ts', import.meta.url), { type: 'module' })
  return new Promise<Fitness>((resolve) => {
    worker.onmessage = ({ data: isFit }) => resolve({ isFit, problem: isFit ? null : WRONG })
    worker.onerror = () => resolve({ isFit: false, problem: UNTESTED })
  }).finally(() => worker.terminate())
}

/** The test runs once for each page, while that connects. */
export const fitness: Promise<Fitness> = runTest()

export function useFitness(): Fitness {
  const [known, setKnown] = useState<Fitness>({ isFit: false, problem: null })
  useEffect(() => void fitness.then(setKnown), [])
  return known
}
