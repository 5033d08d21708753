import { setMaxListeners } from 'node:events'
import { loadavg } from 'node:os'
import { missing } from '../../test/integration/devices/requirements.ts'
import { machine } from '../report.ts'
import { runBrowserJobs } from './browser-job.ts'
import { type Job, type JobResult, runVirtualJob } from './virtual-job.ts'

const EIGHT = { devices: 8, roundTrip: 80 }
const LONG_TASKS = { ...EIGHT, ms: 1000, tasks: 160 }

/** Each job with the efficiency that it is to reach, if it has a target. */
const VIRTUAL_JOBS: readonly (Job & { readonly target?: number })[] = [
  { ...EIGHT, ms: 20, tasks: 1200, target: 0.75 },
  { ...EIGHT, ms: 100, tasks: 800, target: 0.9 },
  { ...EIGHT, ms: 100, tasks: 800, voteAtServer: true, target: 0.88 },
  { ...EIGHT, ms: 100, tasks: 800, roundTrip: 200, target: 0.8 },
  LONG_TASKS,
  { ...LONG_TASKS, slowdown: { speed: 1 / 10, after: 0 } },
  { ...LONG_TASKS, slowdown: { speed: 1 / 10, after: 0 }, speculative: true, target: 0.88 },
  { ...LONG_TASKS, slowdown: { speed: 1 / 30, after: 0.9 }, speculative: true, target: 0.88 },
  { ...LONG_TASKS, slowdown: { speed: 0, after: 0.9 } },
  { ...LONG_TASKS, slowdown: { speed: 0, after: 0.9 }, speculative: true, target: 0.88 },
  { ...EIGHT, ms: 20, tasks: 1200, mbit: 20 },
  { ...EIGHT, devices: 100, ms: 1000, tasks: 1000, target: 0.82 },
  { ...EIGHT, devices: 1, guests: 30, ms: 100, tasks: 3000, target: 0.85 },
  { ...EIGHT, devices: 2, guests: 30, ms: 100, tasks: 3000, voteAtServer: true },
]
const BROWSER_JOB = { devices: 4, roundTrip: 80, ms: 100, tasks: 240, target: 0.8 }
const ROUNDS = 3

/**
 * Measures the efficiency of jobs: their ideal time divided by the measured time. `virtual` or
 * `browsers` after the command chooses one part.
 */
export async function benchPool(): Promise<void> {
  const part = process.argv[3]
  const load = loadavg()
  if (part !== 'browsers') {
    // The tasks of a batch share their signals, and Node would warn of each.
    setMaxListeners(0)
    console.log('In virtual time:')
    for (const job of VIRTUAL_JOBS) {
      const result = await runVirtualJob(job)
      const uplink = `${(result.bytesPerTask / 1000).toFixed(1)} kB a task on the busiest uplink`
      console.log(`${lineOf(job, result)}, ${uplink}`)
    }
  }
  if (part === 'virtual') return
  const lacks = await missing(new Set(['ip', 'python3']))
  if (lacks.length > 0) return console.log(`Nothing is measured in browsers. ${lacks.join(' ')}`)
  console.log('In Chromium, in real time:')
  for (const result of await runBrowserJobs(BROWSER_JOB, ROUNDS)) console.log(lineOf(BROWSER_JOB, result))
  console.log(machine(load, []))
}

function lineOf(
  job: (typeof VIRTUAL_JOBS)[number],
  { ideal, took, extraRuns }: Omit<JobResult, 'bytesPerTask'>,
): string {
  const { devices, guests, roundTrip, tasks, ms, voteAtServer, mbit, slowdown, speculative, target } = job
  const how = slowdown?.speed === 0 ? 'silent' : `${1 / (slowdown?.speed ?? 1)} times slower`
  const terms = [
    `${guests === undefined ? `${devices} devices` : `${guests} guests`}, ${roundTrip} ms, ${tasks} tasks of ${ms} ms`,
    voteAtServer && 'vote at the server',
    mbit && `${mbit} Mbit/s`,
    slowdown && `one ${how}${slowdown.after > 0 ? ' near the end' : ''}`,
    speculative && 'speculative',
  ]
  const efficiency = ideal / took
  const verdict = target === undefined ? '' : ` (${efficiency >= target ? 'reaches' : 'MISSES'} ${target})`
  const times = `${(took / 1000).toFixed(1)} s for an ideal of ${(ideal / 1000).toFixed(1)}`
  const rate = `${Math.round((1000 * tasks) / took)} tasks/s`
  return `${efficiency.toFixed(2)}${verdict}  ${terms.filter(Boolean).join(', ')}: ${times}, ${rate}, ${extraRuns} extra runs`
}
