import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Device, startChromium, type Tab } from '../../test/devices/device.ts'
import { optionsOf } from '../../test/devices/ground.ts'
import { openKeeper } from '../../test/devices/in-tab.ts'
import { Network } from '../../test/devices/network.ts'
import { buildPages } from '../../test/devices/pages.ts'
import { servePages, serveSignal, signalUrl } from '../../test/devices/stations.ts'
import { SETTLED_AFTER } from '../workload.ts'
import type { Job, JobResult } from './virtual-job.ts'

type BrowserJob = Pick<Job, 'devices' | 'roundTrip' | 'tasks' | 'ms'>
type BrowserResult = Pick<JobResult, 'ideal' | 'took' | 'extraRuns'>

/**
 * Runs a job several times in real time, with one Chromium and one slot on each device. Devices are
 * network namespaces, and the signaling server stores the log. Handlers sleep, because all
 * browsers share this machine's cores.
 */
export async function runBrowserJobs(job: BrowserJob, rounds: number): Promise<readonly BrowserResult[]> {
  const names = Array.from({ length: job.devices }, (_, i) => `d${i + 1}`)
  const pages = await buildPages()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-pool-'))
  const network = new Network([...names, 'server'])
  const devices: Device[] = []
  try {
    await network.delay(job.roundTrip / 2)
    const origin = await servePages(network, 'server', pages.directory)
    await serveSignal(network, 'server', 0, undefined, true, folder)
    const tabs: Tab[] = []
    for (const name of names) {
      const device = await startChromium(network, name, origin)
      devices.push(device)
      const tab = await device.open()
      await openKeeper(tab, { ...optionsOf('pool', signalUrl(network, 'server')), iceServers: [] })
      tabs.push(tab)
    }
    await sleep(SETTLED_AFTER)
    const results: BrowserResult[] = []
    // Each round has a new queue, so that its workers have to measure their pace again.
    for (let round = 0; round < rounds; round++) results.push(await runJob(tabs, `job${round}`, job))
    return results
  } finally {
    await Promise.all(devices.map((device) => device.close()))
    network.remove()
    pages.remove()
    rmSync(folder, { recursive: true, force: true })
  }
}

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
