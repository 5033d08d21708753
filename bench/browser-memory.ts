import { readdirSync, readFileSync } from 'node:fs'

/** The empty text if the process has ended. */
function read(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/**
 * The proportional set size of all processes of the Chromium with this profile, in bytes. Linux.
 */
function memoryOf(profile: string): number {
  const own = readdirSync('/proc').filter((pid) => /^\d+$/.test(pid) && read(`/proc/${pid}/cmdline`).includes(profile))
  const sizes = own.map((pid) => Number(/^Pss: +(\d+)/m.exec(read(`/proc/${pid}/smaps_rollup`))?.[1] ?? 0))
  return 1024 * sizes.reduce((sum, size) => sum + size, 0)
}

/** Runs `work`, and adds the peak of the browser's memory meanwhile, sampled twice a second. */
export async function withPeakMemory<T>(
  profile: string,
  work: () => Promise<T>,
): Promise<T & { readonly peak: number }> {
  let peak = 0
  const sample = (): void => {
    peak = Math.max(peak, memoryOf(profile))
  }
  const timer = setInterval(sample, 500)
  try {
    const result = await work()
    sample()
    return { ...result, peak }
  } finally {
    clearInterval(timer)
  }
}
