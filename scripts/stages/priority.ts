// Keeps a background stage from taking CPU time away from tests that run in real time.
import type { ChildProcess } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { constants, setPriority } from 'node:os'

const LOWEST = constants.priority.PRIORITY_LOW
const ENDING_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/**
 * True if Linux may divide CPU time equally among autogroups, and apply nice values only within
 * each. Every detached process begins an autogroup, and Playwright detaches its browsers.
 */
export const HAS_AUTOGROUPS: boolean = existsSync('/proc/self/autogroup')

/** Gives the child the lowest priority. With `HAS_AUTOGROUPS`, it must have been detached. */
export function runWhenIdle(child: ChildProcess): void {
  const { pid } = child
  if (pid === undefined) return
  setPriority(pid, LOWEST)
  if (!HAS_AUTOGROUPS) return
  try {
    writeFileSync(`/proc/${pid}/autogroup`, `${LOWEST}`)
  } catch (error) {
    // Linux limits the rate of these writes for unprivileged users. The stage works all the same.
    console.log(`        A background stage keeps its normal priority: ${error}`)
  }
  // The terminal's signals do not reach a detached child, so they are forwarded to its group.
  for (const signal of ENDING_SIGNALS) {
    const forward = (): void => {
      process.kill(-pid, signal)
      process.kill(process.pid, signal)
    }
    process.once(signal, forward)
    child.once('exit', () => process.off(signal, forward))
  }
}
