import { readdirSync, readFileSync } from 'node:fs'

/** What a process has used since it began, and what it has now, from Linux's /proc. */
export interface Cost {
  readonly pid: number
  /** User and system time, milliseconds. */
  readonly cpu: number
  /**
   * Its proportional share of memory, in bytes. Memory that several processes share counts once
   * among them.
   */
  readonly memory: number
}

/** Linux: a clock tick of /proc is 10 ms on every platform that Node runs on. */
const TICK_MS = 10

/** The fields of a process in /proc, from its state on. */
function fieldsOf(pid: number): readonly string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  // The name before that is in brackets, and may contain any character.
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

const cpuIn = (fields: readonly string[]): number => (Number(fields[11]) + Number(fields[12])) * TICK_MS

export function costOf(pid: number): Cost {
  const fields = fieldsOf(pid)
  const pss = /^Pss:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1]
  if (pss === undefined) throw new Error(`process ${pid} does not say what memory it holds`)
  return { pid, cpu: cpuIn(fields), memory: Number(pss) * 1024 }
}

/** The CPU time of a process and of its children, living or ended, in milliseconds. */
export function cpuWithChildren(pid: number): number {
  const fields = fieldsOf(pid)
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean)
  const ended = (Number(fields[13]) + Number(fields[14])) * TICK_MS
  return children.reduce((sum, child) => sum + cpuIn(fieldsOf(Number(child))), cpuIn(fields) + ended)
}

/**
 * The user and system time, in milliseconds, that the browser with this profile has used so far,
 * with all its living processes. Null where there is no /proc.
 */
export const cpuOfBrowser = (profile: string): number | null => ofBrowser(profile, (pid) => cpuIn(fieldsOf(pid)))

/**
 * The bytes that this browser has had written to the disk so far. Null where /proc does not tell.
 */
export const diskOfBrowser = (profile: string): number | null =>
  ofBrowser(profile, (pid) => Number(/^write_bytes: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]))

function ofBrowser(profile: string, measure: (pid: number) => number): number | null {
  const parents = new Map<number, number>()
  const amounts = new Map<number, number>()
  let browser: number | undefined
  for (const name of listed('/proc')) {
    const pid = Number(name)
    if (!Number.isInteger(pid)) continue
    try {
      const fields = fieldsOf(pid)
      parents.set(pid, Number(fields[1]))
      amounts.set(pid, measure(pid))
      const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
      const isBrowser =
        command.includes(`--user-data-dir=${profile}`) && !command.some((one) => one.startsWith('--type='))
      if (isBrowser) browser = pid
    } catch {
      // It has ended since the list was read.
    }
  }
  if (browser === undefined) return null
  const isOfBrowser = (pid: number | undefined): boolean =>
    pid === browser || (pid !== undefined && pid > 1 && isOfBrowser(parents.get(pid)))
  return [...amounts].reduce((sum, [pid, amount]) => sum + (isOfBrowser(pid) ? amount : 0), 0)
}

function listed(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}
