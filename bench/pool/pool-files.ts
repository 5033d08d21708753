// In virtual time, the setup is that of pool.ts, and all uplinks have 20 Mbit/s. One device other
// than the origin makes three small writes a second.
import { setMaxListeners } from 'node:events'
import { loadavg } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { DEVICE_GROUPS_MAX } from '../../src/mesh/lanes.ts'
import type { Tab } from '../../test/integration/devices/device.ts'
import { missing } from '../../test/integration/devices/requirements.ts'
import type { PhotoJob, PhotoResult } from '../../test/simulation/virtual-pool/photo-job.ts'
import { runVirtualModel, runVirtualPhotos } from '../../test/simulation/virtual-pool/virtual-files.ts'
import { machine } from '../report.ts'
import { cpuLine } from './browser-cpu.ts'
import { runBrowserPhotos } from './browser-photos.ts'
import { withBrowserPool } from './browser-pool.ts'
import { startWrites } from './browser-writes.ts'

const LINE = { roundTrip: 80, mbit: 20 }
/** At the full rate, four browsers and the emulated network would saturate two cores. */
const BROWSERS_LINE = { ...LINE, mbit: 8 }

const PARTS = ['virtual', 'browsers', 'loss']
const WORDS = [...PARTS, 'origin', 'remote', 'no-lanes']

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

function lineOf({ photos, worksAtOrigin }: PhotoJob, { ideal, took, left, ranAtOrigin }: PhotoResult): string {
  const origin = worksAtOrigin ? `${ranAtOrigin} ran at the origin` : 'no worker at the origin'
  const times = `${seconds(took)} for an ideal of ${seconds(ideal)}`
  return `${(ideal / took).toFixed(2)}  ${photos} photos, ${origin}: ${times}, each left it ${left.toFixed(2)} times`
}

/** Takes the Web Locks that stand for a browser's budget of lanes, so that it opens none. */
function holdLaneBudget(groups: number): void {
  for (let i = 0; i < groups; i++) void navigator.locks.request(`tabkeeper lanes ${i}`, () => new Promise(() => {}))
}

/** Runs a job for each entry of `origins`, which says whether the origin has a worker. */
async function runInBrowsers(loss: number, origins: readonly boolean[], hasLanes: boolean): Promise<void> {
  const target = `target without a worker at the origin: ${loss === 0 ? 0.85 : 0.7}`
  console.log(`In four Chromiums at ${BROWSERS_LINE.mbit} Mbit/s, with ${100 * loss} % of packets lost (${target}):`)
  await withBrowserPool({ ...BROWSERS_LINE, devices: 4, loss }, async (tabs, network) => {
    if (!hasLanes) for (const tab of tabs) await tab.evaluate(holdLaneBudget, DEVICE_GROUPS_MAX)
    // The last tab may still be loading its scripts and opening its links.
    await sleep(5000)
    const stopWrites = await startWrites(tabs.at(-1) as Tab)
    await sleep(7000)
    const idleWrite = await stopWrites()
    for (const worksAtOrigin of origins) {
      const job = { ...BROWSERS_LINE, photos: 12, worksAtOrigin }
      const result = await runBrowserPhotos(tabs, network, `photos-${worksAtOrigin}`, job)
      const writes = `${Math.round(result.busyWrite)} ms, and ${Math.round(idleWrite)} ms on idle links`
      const lines = [
        lineOf(job, result),
        `a write took ${writes} (p95); ${result.lostSessions} sessions lost`,
        `the workers ran ${result.runs.join(', ')} tasks; the uplink was idle for the last ${seconds(result.idleAtEnd)}`,
        cpuLine(result.cpu, job.photos),
      ]
      console.log(lines.join('\n      '))
    }
  })
}

/**
 * Measures jobs with files between devices that are 80 ms apart. The words `virtual`, `browsers` and
 * `loss` after the command choose parts. In browsers, `origin` chooses the job with a worker at the
 * origin, and `remote` the one without. With `no-lanes`, each link has a single connection.
 */
export async function benchPoolFiles(): Promise<void> {
  const words = process.argv.slice(3)
  const unknown = words.find((word) => !WORDS.includes(word))
  if (unknown !== undefined) throw new RangeError(`There is no part "${unknown}". Choose from: ${WORDS.join(' ')}`)
  const has = (part: string): boolean => words.includes(part) || !PARTS.some((one) => words.includes(one))
  const load = loadavg()
  if (has('virtual')) {
    // The tasks of a batch share their signals, and Node would warn of each.
    setMaxListeners(0)
    console.log('In virtual time, 8 devices (targets: 0.75, and 1.1 times):')
    for (const worksAtOrigin of [true, false]) {
      const job = { ...LINE, devices: 8, photos: 40, worksAtOrigin }
      console.log(lineOf(job, await runVirtualPhotos(job)))
    }
    console.log('A model for 30 devices (targets: 4 times, and the time of 6 copies):')
    for (const megabytes of [10, 50]) {
      const { took, oneCopy, left, passedOn } = await runVirtualModel({ ...LINE, devices: 30 }, megabytes * 1e6)
      const sent = `left its origin ${left.toFixed(1)} times, and the busiest other device ${passedOn.toFixed(1)} times`
      console.log(
        `${megabytes} MB ${sent}; all had it after ${seconds(took)}, or ${(took / oneCopy).toFixed(1)} copies`,
      )
    }
  }
  if (!has('browsers') && !has('loss')) return
  const lacks = await missing(new Set(['ip', 'python3']))
  if (lacks.length > 0) return console.log(`Nothing is measured in browsers. ${lacks.join(' ')}`)
  const origins = words.includes('origin') === words.includes('remote') ? [true, false] : [words.includes('origin')]
  const hasLanes = !words.includes('no-lanes')
  if (has('browsers')) await runInBrowsers(0, origins, hasLanes)
  if (has('loss')) await runInBrowsers(0.01, origins, hasLanes)
  console.log(machine(load, []))
}
