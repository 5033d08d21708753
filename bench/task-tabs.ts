import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Page } from '@playwright/test'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import type { TaskLoad, TaskSample } from './task-load.ts'
import { SETTLED_AFTER, withCpu } from './workload.ts'

declare global {
  interface Window {
    taskBench: {
      open(ensemble: string, slots: number): Promise<void>
      state(): Promise<{ readonly role: string; readonly voters: number }>
      run(load: TaskLoad): Promise<TaskSample>
    }
  }
}

/** Tabs of one Chromium, each with a replica and a task worker. */
export interface TaskTabs {
  readonly version: string
  /**
   * Opens more tabs until there are `tabs`, and waits until three of them vote, or all if there are
   * fewer.
   */
  grow(tabs: number): Promise<void>
  /**
   * Adds and awaits the tasks in a tab whose replica follows; if there is only one tab, in that
   * one.
   */
  run(load: TaskLoad): Promise<TaskSample>
  stop(): Promise<void>
}

export async function openTaskTabs(slots: number): Promise<TaskTabs> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const server = await serve()
  const context = await launchChromium(profile)
  const pages: Page[] = []
  let adder: Page | undefined
  return {
    version: `Chromium ${context.browser()?.version() ?? ''}`,
    async grow(tabs) {
      while (pages.length < tabs) {
        const page = await context.newPage()
        await page.goto(`${server.origin}/bench/pages/tasks.html`)
        await page.waitForFunction(() => 'taskBench' in window, undefined, { polling: 50 })
        await page.evaluate((count) => window.taskBench.open('tasks', count), slots)
        pages.push(page)
      }
      await new Promise((resolve) => setTimeout(resolve, SETTLED_AFTER))
      adder = await adderOf(pages)
    },
    async run(load) {
      if (adder === undefined) throw new Error('No tab is open.')
      const page = adder
      const run = (): Promise<TaskSample> => page.evaluate((one) => window.taskBench.run(one), load)
      return await withCpu(() => cpuOfBrowser(profile), run)
    },
    async stop() {
      await context.close()
      await server.close()
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    },
  }
}

/** Waits for all voters: with fewer, the work would be easier. */
async function adderOf(pages: readonly Page[]): Promise<Page> {
  const voters = Math.min(3, pages.length)
  for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
    const states = await Promise.all(pages.map((page) => page.evaluate(() => window.taskBench.state())))
    const adder = pages[states.findIndex(({ role }) => role === (pages.length === 1 ? 'leading' : 'following'))]
    if (adder && states.every((state) => state.voters === voters)) return adder
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
  throw new Error(`The ${pages.length} tabs did not become an ensemble of ${voters} voters within 60 seconds.`)
}
