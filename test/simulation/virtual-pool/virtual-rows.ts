// The jobs that the pool benchmark runs in virtual time.
import type { Job } from './virtual-job.ts'

export interface Row extends Job {
  /** The recorded efficiency, which is the ideal time divided by the measured time. */
  readonly efficiency: number
}

const EIGHT = { devices: 8, roundTrip: 80 }
const LONG_TASKS = { ...EIGHT, ms: 1000, tasks: 160 }

export const VIRTUAL_JOBS: readonly Row[] = [
  { ...EIGHT, ms: 20, tasks: 1200, efficiency: 0.84 },
  { ...EIGHT, ms: 100, tasks: 800, efficiency: 0.95 },
  { ...EIGHT, ms: 100, tasks: 800, voteAtServer: true, efficiency: 0.94 },
  { ...EIGHT, ms: 100, tasks: 800, roundTrip: 200, efficiency: 0.88 },
  { ...LONG_TASKS, efficiency: 0.97 },
  { ...LONG_TASKS, slowdown: { speed: 1 / 10, after: 0 }, efficiency: 0.97 },
  { ...LONG_TASKS, slowdown: { speed: 1 / 10, after: 0 }, speculative: true, efficiency: 0.97 },
  { ...LONG_TASKS, slowdown: { speed: 1 / 30, after: 0.9 }, speculative: true, efficiency: 0.94 },
  { ...LONG_TASKS, slowdown: { speed: 0, after: 0.9 }, efficiency: 0.69 },
  { ...LONG_TASKS, slowdown: { speed: 0, after: 0.9 }, speculative: true, efficiency: 0.94 },
  { ...EIGHT, ms: 20, tasks: 1200, mbit: 20, efficiency: 0.57 },
  { ...EIGHT, devices: 100, ms: 1000, tasks: 1000, efficiency: 0.86 },
  { ...EIGHT, devices: 1, guests: 30, ms: 100, tasks: 3000, efficiency: 0.98 },
  { ...EIGHT, devices: 2, guests: 30, ms: 100, tasks: 3000, voteAtServer: true, efficiency: 0.94 },
]

export function titleOf(job: Job): string {
  const { devices, guests, roundTrip, tasks, ms, voteAtServer, mbit, slowdown, speculative } = job
  const how = slowdown?.speed === 0 ? 'silent' : `${1 / (slowdown?.speed ?? 1)} times slower`
  const terms = [
    `${guests === undefined ? `${devices} devices` : `${guests} guests`}, ${roundTrip} ms, ${tasks} tasks of ${ms} ms`,
    voteAtServer && 'vote at the server',
    mbit && `${mbit} Mbit/s`,
    slowdown && `one ${how}${slowdown.after > 0 ? ' near the end' : ''}`,
    speculative && 'speculative',
  ]
  return terms.filter(Boolean).join(', ')
}
