import { globSync, readdirSync, readFileSync } from 'node:fs'
import type { Tab } from './browser.ts'

interface Stat {
  /** The first 15 characters of the program's name. */
  readonly program: string
  readonly parent: number
  /** Processor time, in hundredths of a second. */
  readonly busy: number
}

/** The process `root`, unless it is this one, and all of its descendants. */
function descendants(root = process.pid): ReadonlyMap<number, Stat> {
  const all = new Map<number, Stat>()
  for (const name of readdirSync('/proc').filter((one) => /^\d+$/.test(one)))
    try {
      // The name, in brackets, may hold anything. See proc(5).
      const [, program = '', fields = ''] = /\((.*)\) (.*)/s.exec(readFileSync(`/proc/${name}/stat`, 'utf8')) ?? []
      const [, parent, , , , , , , , , , user, system] = fields.split(' ').map(Number)
      all.set(Number(name), { program, parent: parent ?? 0, busy: (user ?? 0) + (system ?? 0) })
    } catch {
      // It has ended meanwhile.
    }
  const isOurs = (pid: number): boolean => pid === root || (all.has(pid) && isOurs(all.get(pid)?.parent ?? 0))
  return new Map([...all].filter(([pid]) => pid !== process.pid && isOurs(pid)))
}

/** Kills a browser's processes, or only those whose program's name has this prefix. Returns their number. */
export function killFamily(root: number, prefix = ''): number {
  const victims = [...descendants(root)].filter(([, { program }]) => program.startsWith(prefix))
  for (const [pid] of victims)
    try {
      process.kill(pid, 'SIGKILL')
    } catch {
      // It has ended together with its parent.
    }
  return victims.length
}

/** The CPU time that a browser's running processes have used, in milliseconds. */
export const cpuTime = (root: number): number =>
  [...descendants(root).values()].reduce((sum, { busy }) => sum + 10 * busy, 0)

/** Matches the command line of a process that runs pages, in Chromium, Firefox or WebKit. */
const RUNS_PAGES = /--type=(renderer|zygote)|-contentproc|WebKitWebProcess/

/** Returns a file of a process, or an empty text if the process has ended. */
function readProc(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8')
  } catch {
    return ''
  }
}

/** What a thread has used since it began. */
export interface ThreadUsage {
  /** CPU time, in milliseconds. */
  readonly cpu: number
  /** How often it has gone to sleep, and so has had to be woken. */
  readonly wakeUps: number
}

/**
 * Returns the usage of each thread of a browser, by its id. It omits Chromium's toolbar and its
 * memory statistics, which run in bursts whatever the pages do.
 */
export function threadsOf(root: number): ReadonlyMap<number, ThreadUsage> {
  const threads = new Map<number, ThreadUsage>()
  for (const pid of descendants(root).keys()) {
    if (readProc(pid, 'cmdline').includes('--top-chrome-webui')) continue
    for (const id of globSync('*', { cwd: `/proc/${pid}/task` })) {
      const status = readProc(pid, `task/${id}/status`)
      const sleeps = /^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1]
      const nanoseconds = Number.parseInt(readProc(pid, `task/${id}/schedstat`), 10)
      if (sleeps === undefined || Number.isNaN(nanoseconds) || /^Name:\s+MemoryInfra/.test(status)) continue
      threads.set(Number(id), { cpu: nanoseconds / 1e6, wakeUps: Number(sleeps) })
    }
  }
  return threads
}

/** The processor time of a process's first thread, in hundredths of a second. */
function mainThreadTime(pid: number): number {
  const fields = readProc(pid, `task/${pid}/stat`).replace(/.*\) /s, '').split(' ')
  return Number(fields[11] ?? 0) + Number(fields[12] ?? 0)
}

/**
 * The process in which a tab's page runs. No browser tells it, so the page computes for a moment,
 * and its process is the one that was busy. Tabs that have just woken can be as busy, so the page
 * continues, for up to eight such moments, until its process stands out.
 */
export async function processOf(tab: Tab, busyMs = 500): Promise<number> {
  const before = new Map([...descendants().keys()].map((pid) => [pid, mainThreadTime(pid)]))
  for (let moments = 1; ; moments++) {
    await tab.run(`(() => { for (const end = performance.now() + ${busyMs}; performance.now() < end; ); })()`)
    const [first = { pid: 0, busy: 0 }, second] = [...descendants().keys()]
      // A browser's other processes can be busier than the page's.
      .filter((pid) => RUNS_PAGES.test(readProc(pid, 'cmdline')))
      .map((pid) => ({ pid, busy: mainThreadTime(pid) - (before.get(pid) ?? 0) }))
      .sort((a, b) => b.busy - a.busy)
    if (first.busy > 2 * (second?.busy ?? 0) || moments === 8) return first.pid
  }
}
