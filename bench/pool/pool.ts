// A job's time runs from `addAll` to the last result. Each device has one slot, and the first one
// adds the tasks. Tasks take 0.8 to 1.2 times the stated time. In virtual time, each row is one run
// of the real replicas, links, dispatcher and workers on simulated devices whose disks take 1 ms. A
// test compares each row with its recorded time in test/simulation/virtual-pool/virtual-rows.ts.
//
// The *limit* of a job with files is the time with no idle core or, if that is longer, with no idle
// line. It leaves out the first transfer and the last item, and counts no work of a nearly full
// device. test/unit/task-worker/runners/pool-scenes.slow.test.ts compares each scene with its
// recorded time. test/simulation/virtual-pool/scene-rows.ts has the scenes, and a scene's name
// after the command runs only that one. `--runs` lists its runs. `test:full` runs a third of the
// files, and the nightly run all of them.
import { setMaxListeners } from 'node:events'
import { loadavg } from 'node:os'
import { missing } from '../../test/integration/devices/requirements.ts'
import { type JobResult, runVirtualJob } from '../../test/simulation/virtual-pool/virtual-job.ts'
import { type Row, titleOf, VIRTUAL_JOBS } from '../../test/simulation/virtual-pool/virtual-rows.ts'
import { machine } from '../report.ts'
import { runBrowserJobs } from './browser-job.ts'
import { printScenes } from './print-scenes.ts'

const BROWSER_JOB = { devices: 4, roundTrip: 80, ms: 100, tasks: 240, efficiency: 0.88 }
const ROUNDS = 3

/**
 * Measures the efficiency of jobs: their ideal time divided by the measured time. `virtual` or
 * `browsers` after the command chooses one part, and names after `virtual` choose jobs with files.
 */
export async function benchPool(): Promise<void> {
  const [part, ...names] = process.argv.slice(3)
  if (part === 'virtual' && names.length > 0) return printScenes(names)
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
    console.log('Jobs with files in virtual time, as a multiple of what cores and lines allow:')
    await printScenes([])
  }
  if (part === 'virtual') return
  const lacks = await missing(new Set(['ip', 'python3']))
  if (lacks.length > 0) return console.log(`Nothing is measured in browsers. ${lacks.join(' ')}`)
  console.log('In Chromium, in real time:')
  for (const result of await runBrowserJobs(BROWSER_JOB, ROUNDS)) console.log(lineOf(BROWSER_JOB, result))
  console.log(machine(load, []))
}

function lineOf(job: Row, { ideal, took, extraRuns }: Omit<JobResult, 'bytesPerTask'>): string {
  const { tasks } = job
  const efficiency = ideal / took
  const times = `${(took / 1000).toFixed(1)} s for an ideal of ${(ideal / 1000).toFixed(1)}`
  const rate = `${Math.round((1000 * tasks) / took)} tasks/s`
  return `${efficiency.toFixed(2)} (recorded: ${job.efficiency.toFixed(2)})  ${titleOf(job)}: ${times}, ${rate}, ${extraRuns} extra runs`
}
