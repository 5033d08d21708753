// Measures the CPU time of the browsers on emulated devices, and how busy the machine was. Linux.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import type { Network } from '../../test/integration/devices/network.ts'

/** Linux counts CPU time in ticks of this many milliseconds. */
const TICK_MS = 10
/** Above this busy share of all cores, threads wait so often that the CPU limits a job. */
const SATURATED = 0.75

/** CPU time in milliseconds. */
interface BrowserCpu {
  readonly device: string
  /** All processes of the browser. */
  readonly all: number
  /** The busiest Web Worker's thread. That is the replica's, if handlers run in the page. */
  readonly replica: number
}

export interface CpuUse {
  readonly browsers: readonly BrowserCpu[]
  /** The share of all cores' time, from 0 to 1, that was not idle. */
  readonly busy: number
}

/** Returns `otherwise` if the process or thread that `read` looks at has ended. */
function unlessEnded<T>(otherwise: T, read: () => T): T {
  try {
    return read()
  } catch {
    return otherwise
  }
}

/** Returns the user and system time of the process or thread with this folder in /proc. */
function timeOf(folder: string): number {
  const stat = readFileSync(`${folder}/stat`, 'utf8')
  const [user, system] = stat.slice(stat.lastIndexOf(') ')).split(' ').slice(12, 14)
  return TICK_MS * (Number(user) + Number(system))
}

const workersOf = (process: string): readonly string[] =>
  unlessEnded([], () => readdirSync(`${process}/task`))
    .map((thread) => `${process}/task/${thread}`)
    .filter((thread) => unlessEnded('', () => readFileSync(`${thread}/comm`, 'utf8')).startsWith('DedicatedWorker'))

function foldersOf(network: Network, device: string): Record<'processes' | 'workers', readonly string[]> {
  const ids = execFileSync('ip', ['netns', 'pids', network.space(device)], { encoding: 'utf8' }).match(/\d+/g) ?? []
  const processes = ids.map((id) => `/proc/${id}`)
  return { processes, workers: processes.flatMap(workersOf) }
}

function machineTicks(): { readonly all: number; readonly idle: number } {
  const ticks = (/^cpu +(.*)/.exec(readFileSync('/proc/stat', 'utf8'))?.[1] ?? '').split(' ').slice(0, 8).map(Number)
  const [, , , idle = 0, waitingForDisk = 0] = ticks
  return { all: ticks.reduce((sum, one) => sum + one), idle: idle + waitingForDisk }
}

/** Starts to measure these devices. The returned function reports their use since this call. */
export function measureCpu(network: Network, devices: readonly string[]): () => CpuUse {
  const timeNow = (folder: string): number => unlessEnded(0, () => timeOf(folder))
  const folders = devices.flatMap((device) => Object.values(foldersOf(network, device)).flat())
  const before = new Map(folders.map((folder) => [folder, timeNow(folder)]))
  const spent = (folder: string): number => Math.max(0, timeNow(folder) - (before.get(folder) ?? 0))
  const began = machineTicks()
  return () => {
    const ended = machineTicks()
    const browsers = devices.map((device) => {
      const { processes, workers } = foldersOf(network, device)
      const all = processes.reduce((sum, folder) => sum + spent(folder), 0)
      return { device, all, replica: Math.max(0, ...workers.map(spent)) }
    })
    return { browsers, busy: 1 - (ended.idle - began.idle) / (ended.all - began.all) }
  }
}

/** Describes the CPU time for each of a job's photos. */
export function cpuLine({ browsers, busy }: CpuUse, photos: number): string {
  const each = (ms: number): number => Math.round(ms / photos)
  const times = browsers.map(({ device, all, replica }) => `${device} ${each(all)} (${each(replica)})`)
  const machine = `the cores were ${Math.round(100 * busy)} % busy${busy > SATURATED ? ': SATURATED' : ''}`
  return `CPU ms per photo (in the replica's worker): ${times.join(', ')}; ${machine}`
}
