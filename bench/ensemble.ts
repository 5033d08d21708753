// Three voting tabs run in one headless Chromium, and every write reaches a quorum of disks. The
// load comes from a follower's page. The same client then uses a follower of three Apache ZooKeeper
// 3.8.0 servers, over TCP on loopback with default settings. Values have 100 bytes, and each
// response triggers the next request.
//
// The command also prints the CPU steal time. At a tenth or more, both systems are much slower, and
// the tabs may lose more than ZooKeeper.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from '@playwright/test'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import type { Contender } from './contest.ts'
import { type Sample, SETTLED_AFTER, type Workload, withCpu } from './workload.ts'

declare global {
  interface Window {
    bench: {
      open(ensemble: string): Promise<void>
      role(): Promise<string>
      voters(): Promise<number>
      run(workload: Workload): Promise<Sample>
    }
  }
}

/**
 * Opens three tabs of one Chromium, each a voter. The client is a tab whose replica follows. The
 * code is built from the sources of `checkout`, or else is this checkout's package.
 */
export async function openTabs(checkout?: string): Promise<Contender> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const server = await serve(checkout === undefined ? undefined : { top: checkout })
  const context = await launchChromium(profile)
  const stop = async () => {
    await context.close()
    await server.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
  try {
    const pages: Page[] = []
    for (let tab = 0; tab < 3; tab++) {
      const page = await context.newPage()
      await page.goto(`${server.origin}/bench/pages/ensemble.html`)
      await page.waitForFunction(() => 'bench' in window, undefined, { polling: 50 })
      await page.evaluate(() => window.bench.open('bench'))
      pages.push(page)
    }
    await new Promise((resolve) => setTimeout(resolve, SETTLED_AFTER))
    const follower = await waitForFollower(pages)
    return {
      name: 'tabkeeper, 3 tabs',
      version: `Chromium ${context.browser()?.version() ?? ''}`,
      run: (workload) => {
        const run = (): Promise<Sample> => follower.evaluate((one) => window.bench.run(one), workload)
        return withCpu(() => cpuOfBrowser(profile), run)
      },
      stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Waits until all three vote: with fewer voters the work would be easier. */
async function waitForFollower(pages: readonly Page[]): Promise<Page> {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
    const roles = await Promise.all(pages.map((page) => page.evaluate(() => window.bench.role())))
    const voters = await pages[0]?.evaluate(() => window.bench.voters())
    const follower = pages[roles.indexOf('following')]
    if (voters === pages.length && follower && roles.includes('leading')) return follower
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
  throw new Error('The three tabs did not become three voters within 60 seconds.')
}
