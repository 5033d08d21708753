import { setTimeout as sleep } from 'node:timers/promises'
import type { Tab } from '../../test/integration/devices/device.ts'
import type { Job, JobResult } from '../../test/simulation/virtual-pool/virtual-job.ts'
import { SETTLED_AFTER } from '../workload.ts'
import { withBrowserPool } from './browser-pool.ts'

type BrowserJob = Pick<Job, 'devices' | 'roundTrip' | 'tasks' | 'ms'>
type BrowserResult = Pick<JobResult, 'ideal' | 'took' | 'extraRuns'>

/**
 * Runs a job several times, with one slot on each device. Handlers sleep, because all browsers
 * share this machine's cores.
 */
export const runBrowserJobs = (job: BrowserJob, rounds: number): Promise<readonly BrowserResult[]> =>
  withBrowserPool(job, async (tabs) => {
    await sleep(SETTLED_AFTER)
    const results: BrowserResult[] = []
    // Each round has a new queue, so that its workers have to measure their pace again.
    for (let round = 0; round < rounds; round++) results.push(await runJob(tabs, `job${round}`, job))
    return results
  })

type Here = Window & { finish(): Promise<number> }

async function runJob(tabs: readonly Tab[], name: string, { tasks, ms }: BrowserJob): Promise<BrowserResult> {
  const offer = async (queue: string): Promise<void> => {
    let runs = 0
    const work = (wait: number): Promise<void> => {
      runs++
      return new Promise((resolve) => setTimeout(resolve, wait))
    }
    const worker = await window.keeper.queue(queue).worker({ work })
    Object.assign(window, { finish: () => worker.close().then(() => runs) })
  }
  for (const tab of tabs) await tab.evaluate(offer, name)
  const works = Array.from({ length: tasks }, () => ms * (0.8 + 0.4 * Math.random()))
  const add = async (queue: string, inputs: readonly number[]): Promise<number> => {
    const began = performance.now()
    const batch = await window.keeper.queue(queue).addAll(inputs.map((input) => ({ name: 'work', input })))
    await batch.result({ timeout: 120_000 })
    return performance.now() - began
  }
  const took = await (tabs[0] as Tab).evaluate(add, name, works)
  const runs = await Promise.all(tabs.map((tab) => tab.evaluate(() => (window as unknown as Here).finish())))
  const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b)
  return { ideal: sum(works) / tabs.length, took, extraRuns: sum(runs) - tasks }
}
