// Measures the CPU time of a stage. The kernel's own sum covers only the children that were waited
// for, which leaves out a browser's renderers. So this samples all descendants in /proc.
import { existsSync, readdirSync, readFileSync } from 'node:fs'

/** A process's last interval is not counted, so the result is a few percent too low. */
const SAMPLE_EVERY_MS = 100
/** Linux reports times to programs in these units on all of its common platforms. */
const TICKS_PER_SECOND = 100

/** Returns the parent and the CPU time of a process, or null if it has ended. */
function readProcess(pid: string): { readonly parent: string; readonly ticks: number } | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // The fields follow the program's name, which may contain spaces and parentheses.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return { parent: fields[1] ?? '', ticks: Number(fields[11]) + Number(fields[12]) }
  } catch {
    return null
  }
}

/**
 * Starts to measure a process and its descendants. The returned function stops that, and returns
 * their CPU time in seconds, or null on a system without Linux's /proc.
 */
export function measureCpuTime(root: number): () => number | null {
  if (!existsSync('/proc/self/stat')) return () => null
  const running = new Map([[`${root}`, 0]])
  let endedTicks = 0
  let previous = new Set<string>()
  const sample = (): void => {
    const pids = readdirSync('/proc').filter((name) => /^\d/.test(name))
    // In this order a new parent comes before its children, unless the ids have wrapped around.
    const present = new Set(pids.sort((a, b) => Number(a) - Number(b)))
    for (const pid of present) {
      if (previous.has(pid) && !running.has(pid)) continue
      const found = readProcess(pid)
      if (found !== null && (running.has(pid) || running.has(found.parent))) running.set(pid, found.ticks)
    }
    previous = present
    // An ended process is forgotten, because another one may get its id.
    for (const [pid, ticks] of running) {
      if (present.has(pid)) continue
      running.delete(pid)
      endedTicks += ticks
    }
  }
  const timer = setInterval(sample, SAMPLE_EVERY_MS)
  return () => {
    clearInterval(timer)
    return [...running.values()].reduce((sum, ticks) => sum + ticks, endedTicks) / TICKS_PER_SECOND
  }
}
