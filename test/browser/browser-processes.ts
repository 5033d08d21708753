// Starts a browser with Puppeteer, and ends all of its processes. Puppeteer waits only for the main
// process, but the others outlive it for a moment, and continue to write to the profile.
import { setTimeout as sleep } from 'node:timers/promises'
import puppeteer, { type Browser, type LaunchOptions } from 'puppeteer-core'
import { launchWithRetry } from './launch.ts'

const EXIT_TIMEOUT_MS = 30_000

/** Once `kill` or `close` has resolved, the profile can be copied, deleted or opened again. */
export interface RunningBrowser {
  readonly browser: Browser
  /** Kills all processes together, so that none can flush its data. */
  kill(): Promise<void>
  /** Shuts the browser down gracefully. */
  close(): Promise<void>
}

export async function startBrowser(options: LaunchOptions): Promise<RunningBrowser> {
  const browser = await launchWithRetry(() => puppeteer.launch({ headless: true, ...options }))
  const main = browser.process()
  if (main?.pid === undefined) throw new Error('The browser has no process.')
  const { pid } = main
  let hasEnded = false
  // All processes inherit the standard streams, so `close` fires when the last one has exited.
  const ended = new Promise<void>((resolve) => {
    main.once('close', () => {
      hasEnded = true
      resolve()
    })
  })
  const kill = async (): Promise<void> => {
    if (!hasEnded) killGroup(pid)
    await Promise.race([ended, sleep(EXIT_TIMEOUT_MS, undefined, { ref: false })])
    if (!hasEnded) throw new Error(`A process of the browser ${pid} has not exited.`)
  }
  return { browser, kill, close: () => browser.close().finally(kill) }
}

function killGroup(leader: number): void {
  try {
    // Windows has no process groups.
    process.kill(process.platform === 'win32' ? leader : -leader, 'SIGKILL')
  } catch (error) {
    // The group is already empty. macOS reports EPERM if only zombies are left.
    if (!['ESRCH', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  }
}
