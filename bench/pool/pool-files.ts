import { setMaxListeners } from 'node:events'
import { loadavg } from 'node:os'
import { missing } from '../../test/integration/devices/requirements.ts'
import { machine } from '../report.ts'
import { runBrowserPhotos } from './browser-photos.ts'
import { withBrowserPool } from './browser-pool.ts'
import type { PhotoJob, PhotoResult } from './photo-job.ts'
import { runVirtualModel, runVirtualPhotos } from './virtual-files.ts'

const LINE = { roundTrip: 80, mbit: 20 }

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

function lineOf({ photos, worksAtOrigin }: PhotoJob, { ideal, took, left, ranAtOrigin }: PhotoResult): string {
  const origin = worksAtOrigin ? `${ranAtOrigin} ran at the origin` : 'no worker at the origin'
  const times = `${seconds(took)} for an ideal of ${seconds(ideal)}`
  return `${(ideal / took).toFixed(2)}  ${photos} photos, ${origin}: ${times}, each left it ${left.toFixed(2)} times`
}

/**
 * Measures jobs with files behind uplinks of 20 Mbit/s that are 80 ms apart. `virtual`, `browsers`
 * or `loss` after the command chooses one part.
 */
export async function benchPoolFiles(): Promise<void> {
  const part = process.argv[3]
  const has = (name: string): boolean => part === undefined || part === name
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
  if (part === 'virtual') return
  const lacks = await missing(new Set(['ip', 'python3']))
  if (lacks.length > 0) return console.log(`Nothing is measured in browsers. ${lacks.join(' ')}`)
  for (const loss of [...(has('browsers') ? [0] : []), ...(has('loss') ? [0.01] : [])]) {
    const targets = loss === 0 ? ' (targets: 0.75, and 300 ms more for a write)' : ''
    console.log(`In four Chromiums, with ${100 * loss} % of packets lost${targets}:`)
    await withBrowserPool({ ...LINE, devices: 4, loss }, async (tabs, network) => {
      for (const worksAtOrigin of [true, false]) {
        const job = { ...LINE, photos: 24, worksAtOrigin }
        const result = await runBrowserPhotos(tabs, network, `photos-${worksAtOrigin}`, job)
        const writes = `${Math.round(result.busyWrite)} ms, and ${Math.round(result.idleWrite)} ms on idle links`
        console.log(`${lineOf(job, result)}\n      a write took ${writes} (p95); ${result.lostSessions} sessions lost`)
        console.log(`      the workers ran ${result.runs.join(', ')} tasks`)
      }
    })
  }
  console.log(machine(load, []))
}
