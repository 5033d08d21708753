import { serverLogs } from '../../src/base/server-logs.ts'
import { RestoredRun } from './restored/run.ts'
import { live } from './run.ts'
import { TakeoverRun } from './takeover/run.ts'
import { VisitsRun } from './visits/run.ts'
import { walkOnce } from './walk-once.ts'
import { PausesRun } from './witness/pauses-run.ts'
import { SecretRun } from './witness/secret-run.ts'
import { witnessRun } from './witness/witness-run.ts'

/**
 * The ways to play a seed: a timed life with the smallest state machine; the same with journals
 * from the beginning; one with the product's server and clients; one with a member that lies; one
 * with a task queue; browsers that keep files of tasks; jobs; unequal devices; a full quota;
 * holders of a lock that are cut off; disks that are restored from backups;
 * people who open and close pages; a signaling server with the only vote; a change of the secret;
 * sessions after everybody was away; tabs that take over from stopped ones; and an untimed walk.
 */
export const HARNESSES = [
  'zab',
  'journal',
  'tree',
  'hostile',
  'tasks',
  'pool',
  'files',
  'jobs',
  'devices',
  'space',
  'holds',
  'restored',
  'visits',
  'witness',
  'secret',
  'pauses',
  'takeover',
  'walk',
] as const
export type Harness = (typeof HARNESSES)[number]

export const isHarness = (name: string): name is Harness => HARNESSES.some((one) => one === name)

/** The result of one seed. */
export interface Outcome {
  readonly seed: number
  readonly failure: string | null
  /** Milliseconds of virtual time; 0 in a walk. */
  readonly virtualMs: number
  /** The number of events of a life, or of actions of a walk. */
  readonly steps: number
  readonly committed: number
  readonly marks: ReadonlyMap<string, number>
}

export async function play(harness: Harness, seed: number): Promise<Outcome> {
  // The pages of earlier seeds never close, and this seed's task workers must not wait for them.
  serverLogs.clear()
  if (harness === 'walk') return { ...walkOnce(seed), virtualMs: 0 }
  if (isTaskHarness(harness)) {
    const { failure, virtualMs, marks } = await TASK_RUNS[harness](seed)
    return { seed, failure, virtualMs, steps: virtualMs / 250, committed: 0, marks: new Map(Object.entries(marks)) }
  }
  if (harness === 'restored') {
    const report = await new RestoredRun(seed).live()
    return { ...report, steps: report.events }
  }
  if (harness === 'visits') {
    const report = await new VisitsRun(seed).live()
    return { ...report, steps: report.events }
  }
  if (harness === 'witness' || harness === 'secret') {
    const report = await (harness === 'secret' ? new SecretRun(seed) : witnessRun(seed)).live()
    return { ...report, steps: report.events }
  }
  if (harness === 'pauses') {
    const report = await new PausesRun(seed).live()
    return { ...report, steps: report.events }
  }
  if (harness === 'takeover') {
    const report = await new TakeoverRun(seed).live()
    return { ...report, steps: report.events }
  }
  const report = await live(seed, { profile: harness })
  return { ...report, steps: report.events }
}

/**
 * Imported only when needed: mutants of the core are played in a copy of the sources that lacks the
 * parts of the unit tests on which this depends.
 */
export const TASK_RUNS = {
  files: async (seed: number) => new (await import('./files/run.ts')).FilesRun(seed).live(),
  jobs: async (seed: number) => new (await import('./jobs/run.ts')).JobsRun(seed).live(),
  devices: async (seed: number) => (await import('./devices/run.ts')).runDevices(seed),
  holds: async (seed: number) => new (await import('./holds/run.ts')).HoldsRun(seed).live(),
  space: async (seed: number) => new (await import('./space/run.ts')).SpaceRun(seed).live(),
}

export const isTaskHarness = (harness: Harness): harness is keyof typeof TASK_RUNS => harness in TASK_RUNS

/** The command that plays this seed again. */
export const again = (harness: Harness, seed: number): string =>
  `npm run sim -- ${harness === 'walk' ? '--walk' : `--profile ${harness}`} --trace ${seed}`
