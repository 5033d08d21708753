// Runs one job of photos in Chromium on a laptop, alone or beside a second device.
import { setTimeout as sleep } from 'node:timers/promises'
import { type ChromiumTab, type Device, startChromium, type Tab } from '../../test/integration/devices/device.ts'
import { SECRET } from '../../test/integration/devices/ground.ts'
import { inspect, openKeeper, until } from '../../test/integration/devices/in-tab.ts'
import type { Network } from '../../test/integration/devices/network.ts'
import { signalUrl } from '../../test/integration/devices/stations.ts'
import { type CpuUse, measureCpu } from './browser-cpu.ts'
import { startWrites } from './browser-writes.ts'

const RESULT_BYTES = 200_000
const SETUP_WITHIN = 90_000
const ANSWER_WITHIN = 10_000

export interface Setup {
  /** Has the devices `laptop`, `second` and `server`. */
  readonly network: Network
  readonly origin: string
  /** The paths of the photos. */
  readonly photos: readonly string[]
  /** The milliseconds after which a job is given up. */
  readonly deadline: number
  /** How long the handler sleeps, in milliseconds. */
  readonly handlerMs: number
  /** The rate of the laptop's line in each direction. */
  readonly mbit: number
  /** True if the last device makes small writes during the job. */
  readonly hasWrites: boolean
}

export interface SecondDevice {
  readonly name: string
  readonly route: 'direct' | 'relayed'
  /** The rate of its line in each direction. Default: the laptop's. */
  readonly mbit?: number
  readonly hasWorker: boolean
  /** The storage quota in bytes. Default: the browser's. */
  readonly quota?: number
}

/** What the job's loop has received so far. */
interface Tally {
  results: number
  /** Milliseconds from the call of `map` to the latest result. */
  took: number
  /** The number of results that the second device made. */
  helped: number
  /** The size of those results and of their inputs. */
  usefulBytes: number
}

export interface Measurement extends Readonly<Tally> {
  /** Why results are missing, or null if none is. */
  readonly problem: string | null
  /** The bytes that the browsers sent during the job, with the headers of their packets. */
  readonly sentBytes: number
  readonly cpu: CpuUse
  /** The 95th percentile of the small writes in milliseconds, or null if there were none. */
  readonly write: number | null
  readonly notices: readonly string[]
}

declare global {
  interface Window {
    photoTally: Tally
  }
}

/** Runs in a page. A result is the beginning of its photo, so that the loop can check it. */
async function offerWorker(ms: number, resultBytes: number): Promise<void> {
  const convert = async (photo: Blob): Promise<Blob> => {
    const working = new Promise((resolve) => setTimeout(resolve, ms))
    const bytes = await photo.slice(0, resultBytes).arrayBuffer()
    await working
    return new Blob([bytes])
  }
  await window.keeper.queue('photos').worker({ convert }, { slots: 1 })
}

/** Runs in the laptop's page, and resolves with the loop's last result. */
async function convertPhotos(resultBytes: number): Promise<void> {
  const photos = [...(document.querySelector('input')?.files ?? [])]
  const tally = { results: 0, took: 0, helped: 0, usefulBytes: 0 }
  window.photoTally = tally
  const endOf = (file: Blob): Promise<string> => file.slice(resultBytes - 64, resultBytes).text()
  const began = performance.now()
  for await (const { index, value, by } of await window.keeper.queue('photos').map('convert', photos, { id: 'job' })) {
    const photo = photos[index] as File
    if ((await endOf(value)) !== (await endOf(photo))) throw new Error(`The result ${index} is wrong.`)
    tally.took = performance.now() - began
    tally.results += 1
    if (by?.device !== 'laptop') {
      tally.helped += 1
      tally.usefulBytes += photo.size + resultBytes
    }
    if (tally.results === photos.length) return
  }
  throw new Error('The loop has ended early.')
}

/** Runs in the laptop's page. */
async function reportOfJob(): Promise<string> {
  const job = await window.keeper.queue('photos').job('job')
  return JSON.stringify(await job?.report())
}

function within<T>(ms: number, what: string, work: Promise<T>): Promise<T> {
  const late = sleep(ms, undefined, { ref: false }).then(() => {
    throw new Error(`${what} took more than ${ms / 1000} s.`)
  })
  return Promise.race([work, late])
}

async function choosePhotos({ page }: ChromiumTab, paths: readonly string[]): Promise<void> {
  await page.evaluate(() => document.body.insertAdjacentHTML('beforeend', '<input type="file" multiple>'))
  await (await page.$('input'))?.uploadFile(...paths)
}

/** Opens the keepers and workers, and waits until the laptop leads and has the intended link. */
async function prepare(setup: Setup, tabs: readonly ChromiumTab[], second: SecondDevice | null): Promise<void> {
  const { network, origin, photos, handlerMs } = setup
  const [laptop, other] = tabs as [ChromiumTab, ChromiumTab?]
  const ensemble = second === null ? 'alone' : `${second.name}-${second.route}`
  const options = { ensemble, signaling: [signalUrl(network, 'server')], secret: SECRET, iceServers: [] }
  await openKeeper(laptop, { ...options, device: 'laptop' })
  await laptop.evaluate(offerWorker, handlerMs, RESULT_BYTES)
  await choosePhotos(laptop, photos)
  if (second === null || other === undefined) return
  if (second.quota !== undefined) {
    const session = await other.page.createCDPSession()
    await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: second.quota })
  }
  await openKeeper(other, { ...options, device: second.name })
  if (second.hasWorker) await other.evaluate(offerWorker, handlerMs, RESULT_BYTES)
  await until(`a ${second.route} link, and the vote at the server`, SETUP_WITHIN / 2, async () => {
    const { role, replica, voters, links } = await inspect(laptop)
    const link = links.find(({ route }) => route === second.route)
    const isReady = role === 'leading' && link !== undefined && !voters.includes(replica) && !voters.includes(link.peer)
    return isReady ? null : JSON.stringify({ role, replica, voters, links })
  })
}

async function measure({ network, deadline, hasWrites }: Setup, tabs: readonly Tab[]): Promise<Measurement> {
  const laptop = tabs[0] as Tab
  const sent = (): number => tabs.reduce((sum, { device }) => sum + network.sentBy(device), 0)
  const ask = <T>(question: () => T): Promise<Awaited<T>> =>
    within(ANSWER_WITHIN, 'An answer', laptop.evaluate(question))
  const stopWrites = hasWrites ? await startWrites(tabs.at(-1) as Tab) : null
  const sentBefore = sent()
  const cpuUse = measureCpu(
    network,
    tabs.map(({ device }) => device),
  )
  const ending = laptop.evaluate(convertPhotos, RESULT_BYTES).then(
    () => null,
    (error: Error) => `FAILED (${error.message.split('\n', 1)[0]})`,
  )
  const problem = await Promise.race([ending, sleep(deadline, `UNFINISHED after ${deadline / 1000} s`, { ref: false })])
  const sentBytes = sent() - sentBefore
  const cpu = cpuUse()
  const write = stopWrites && (await within(ANSWER_WITHIN, 'A write', stopWrites()))
  const seen = { ...(await ask(() => ({ ...window.photoTally, notices: window.notices }))), sentBytes, cpu, write }
  if (problem === null) return { ...seen, problem }
  return { ...seen, problem: `${problem}, report ${await ask(reportOfJob).catch(String)}` }
}

/** Each call has new browsers and a new ensemble, so that no copy of an earlier job uses the line. */
export async function runBeside(setup: Setup, second: SecondDevice | null): Promise<Measurement> {
  const { network, origin } = setup
  const devices: Device[] = []
  const tabs: ChromiumTab[] = []
  try {
    if (second?.route === 'relayed') network.cut('laptop', 'second')
    for (const name of second === null ? ['laptop'] : ['laptop', 'second']) {
      // The job is one call into the page, and has its own deadline.
      const device = await startChromium(network, name, origin, { protocolTimeout: setup.deadline + SETUP_WITHIN })
      devices.push(device)
      tabs.push(await device.open())
    }
    await within(SETUP_WITHIN, 'The setup', prepare(setup, tabs, second))
    // The pages load their scripts at full speed, as from a cache.
    await Promise.all(tabs.map(({ page }) => page.waitForNetworkIdle({ concurrency: 2 })))
    network.limit('laptop', setup.mbit)
    if (second !== null) network.limit('second', second.mbit ?? setup.mbit)
    return await measure(setup, tabs)
  } finally {
    for (const device of devices) device.kill()
    await Promise.all(devices.map((device) => device.close()))
    for (const { device } of tabs) network.limit(device, Number.POSITIVE_INFINITY)
    network.heal()
  }
}
