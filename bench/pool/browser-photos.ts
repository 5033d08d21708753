import { setTimeout as sleep } from 'node:timers/promises'
import type { Tab } from '../../test/integration/devices/device.ts'
import type { Network } from '../../test/integration/devices/network.ts'
import { percentile } from '../report.ts'
import { idealOf, PHOTO_BYTES, PHOTO_MS, type PhotoJob, type PhotoResult, RESULT_BYTES } from './photo-job.ts'

export interface BrowserPhotoResult extends PhotoResult {
  /** The 95th percentile of small writes on the device where it is highest, in milliseconds. */
  readonly idleWrite: number
  readonly busyWrite: number
  readonly lostSessions: number
  /** How many tasks each worker has run. */
  readonly runs: readonly number[]
}

type Here = Window & { finish(): Promise<number>; stopWriting(): Promise<readonly number[]> }

/** Lets each tab write a small node three times a second. The returned function ends that. */
async function startWrites(tabs: readonly Tab[]): Promise<() => Promise<number>> {
  const start = async (path: string): Promise<void> => {
    await window.keeper.create(path, null, { ifMissing: true })
    const times: Promise<number>[] = []
    const timer = setInterval(() => {
      const began = performance.now()
      const took = (): number => performance.now() - began
      times.push(window.keeper.setData(path, 'x').then(took, took))
    }, 333)
    const stopWriting = (): Promise<readonly number[]> => {
      clearInterval(timer)
      return Promise.all(times)
    }
    Object.assign(window, { stopWriting })
  }
  await Promise.all(tabs.map((tab) => tab.evaluate(start, `/${tab.device}`)))
  return async () => {
    const all = await Promise.all(tabs.map((tab) => tab.evaluate(() => (window as unknown as Here).stopWriting())))
    return Math.max(
      ...all.map((times) =>
        percentile(
          times.toSorted((a, b) => a - b),
          0.95,
        ),
      ),
    )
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
  const stopIdle = await startWrites(tabs)
  await sleep(10_000)
  const idleWrite = await stopIdle()

  const [sessionsBefore, sentBefore] = [await sessions(), network.sentBy(origin.device)]
  const add = async (queue: string, count: number, bytes: number): Promise<number> => {
    const items = Array.from({ length: count }, () => ({ name: 'shrink', input: new Blob([new Uint8Array(bytes)]) }))
    const began = performance.now()
    await (await window.keeper.queue(queue).addAll(items)).result({ timeout: 120_000 })
    return performance.now() - began
  }
  const stopBusy = await startWrites(tabs)
  const took = await origin.evaluate(add, name, job.photos, PHOTO_BYTES)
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
    idleWrite,
    busyWrite,
    lostSessions,
    runs,
  }
}
