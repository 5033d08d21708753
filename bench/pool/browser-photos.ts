import type { Tab } from '../../test/integration/devices/device.ts'
import type { Network } from '../../test/integration/devices/network.ts'
import {
  idealOf,
  PHOTO_BYTES,
  PHOTO_MS,
  type PhotoJob,
  type PhotoResult,
  RESULT_BYTES,
} from '../../test/simulation/virtual-pool/photo-job.ts'
import { type CpuUse, measureCpu } from './browser-cpu.ts'
import { startWrites } from './browser-writes.ts'

export interface BrowserPhotoResult extends PhotoResult {
  /** The 95th percentile of small writes on the device where it is highest, in milliseconds. */
  readonly busyWrite: number
  readonly lostSessions: number
  /** How many tasks each worker has run. */
  readonly runs: readonly number[]
  /** Milliseconds from the last second in which the origin used a tenth of its uplink to the end. */
  readonly idleAtEnd: number
  readonly cpu: CpuUse
}

type Here = Window & { finish(): Promise<number> }

/** The returned function reports for how many milliseconds the uplink has been nearly idle. */
function watchUplink(sent: () => number, mbit: number): () => number {
  let busyAt = performance.now()
  let before = sent()
  const timer = setInterval(() => {
    const total = sent()
    if (total - before > (mbit * 125_000) / 10) busyAt = performance.now()
    before = total
  }, 1000).unref()
  return () => {
    clearInterval(timer)
    return performance.now() - busyAt
  }
}

/**
 * The first tab adds the photos. Handlers sleep, because all browsers share this machine's cores.
 */
export async function runBrowserPhotos(
  tabs: readonly Tab[],
  network: Network,
  name: string,
  job: PhotoJob & { readonly mbit: number },
): Promise<BrowserPhotoResult> {
  const origin = tabs[0] as Tab
  const sessions = (): Promise<string[]> =>
    Promise.all(tabs.map((tab) => tab.evaluate(() => String(window.keeper.sessionId))))
  const offer = async (queue: string, ms: number, bytes: number): Promise<void> => {
    let runs = 0
    const shrink = async (): Promise<Blob> => {
      runs++
      await new Promise((resolve) => setTimeout(resolve, ms))
      return new Blob([new Uint8Array(bytes)])
    }
    const worker = await window.keeper.queue(queue).worker({ shrink })
    Object.assign(window, { finish: () => worker.close().then(() => runs) })
  }
  const workers = tabs.slice(job.worksAtOrigin ? 0 : 1)
  for (const tab of workers) await tab.evaluate(offer, name, PHOTO_MS, RESULT_BYTES)

  const [sessionsBefore, sentBefore] = [await sessions(), network.sentBy(origin.device)]
  const add = async (queue: string, count: number, bytes: number): Promise<number> => {
    const items = Array.from({ length: count }, () => ({ name: 'shrink', input: new Blob([new Uint8Array(bytes)]) }))
    const began = performance.now()
    await (await window.keeper.queue(queue).addAll(items)).result({ timeout: 120_000 })
    return performance.now() - began
  }
  const stopBusy = await startWrites(tabs.at(-1) as Tab)
  const cpuUse = measureCpu(
    network,
    tabs.map(({ device }) => device),
  )
  const stopWatching = watchUplink(() => network.sentBy(origin.device), job.mbit)
  const took = await origin.evaluate(add, name, job.photos, PHOTO_BYTES)
  const idleAtEnd = stopWatching()
  const cpu = cpuUse()
  const busyWrite = await stopBusy()
  const left = (network.sentBy(origin.device) - sentBefore) / (1.08 * job.photos * PHOTO_BYTES)
  const runs = await Promise.all(workers.map((tab) => tab.evaluate(() => (window as unknown as Here).finish())))
  const lostSessions = (await sessions()).filter((id, at) => id !== sessionsBefore[at]).length
  const ranAtOrigin = job.worksAtOrigin ? (runs[0] ?? 0) : 0
  return {
    ideal: idealOf(job, tabs.length, job.mbit),
    took,
    left,
    ranAtOrigin,
    idleAtEnd,
    cpu,
    busyWrite,
    lostSessions,
    runs,
  }
}
