import { chromium } from '@playwright/test'
import { chromiumArgs, findChromium } from './chromium.ts'
import { expect, test } from './fixtures.ts'
import { open } from './in-page.ts'
import { launchWithRetry } from './launch.ts'

/** The cap on each heap, in MiB. Without a limit on the tree, adding tasks reaches it. */
const HEAP_MIB = 64
const TREE_BYTES = 8_000_000

test('under a cap on memory, a page that adds without end is refused, drains its queue, and continues', async ({
  server,
}, info) => {
  const { executablePath, env } = await findChromium()
  const context = await launchWithRetry(() =>
    chromium.launchPersistentContext(info.outputPath('profile'), {
      executablePath,
      env: { ...process.env, ...env },
      args: [...chromiumArgs(), `--js-flags=--max-old-space-size=${HEAP_MIB}`],
    }),
  )
  try {
    const page = await context.newPage()
    await page.goto(`${server.origin}/test/browser/pages/blank.html`)
    await page.waitForFunction(() => 'tabkeeper' in window)
    await open(page, 'full-tree', { treeBytesMax: TREE_BYTES })
    const refusal = await page.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await queue.configure({ keep: 0 })
      for (let waiting = 0; ;) {
        const adds = await Promise.allSettled(Array.from({ length: 200 }, (_, at) => queue.add('count', waiting + at)))
        const errors = adds.flatMap((add) => (add.status === 'rejected' ? [add.reason] : []))
        waiting += adds.length - errors.length
        if (errors.length > 0) return { code: errors[0].code, message: errors[0].message, waiting }
      }
    })
    expect(refusal).toMatchObject({ code: 'QuotaExceeded', message: expect.stringContaining('treeBytesMax') })
    expect(refusal.waiting).toBeGreaterThan(TREE_BYTES / 2000)
    expect(refusal.waiting).toBeLessThan(TREE_BYTES / 600)
    await expect.poll(() => page.evaluate(() => window.notices)).toContainEqual(expect.stringMatching(/^TreeFull/))

    // The stored tree is now twice as large as the limit.
    await page.reload()
    await page.waitForFunction(() => 'tabkeeper' in window)
    await open(page, 'full-tree', { treeBytesMax: TREE_BYTES / 2 })
    const ran = await page.evaluate(() =>
      window.keeper.locks.request('drain', async () => {
        const queue = window.keeper.queue('q')
        const inputs: number[] = []
        await queue.worker({ count: (n: number) => inputs.push(n), echo: (text: string) => text }, { slots: 50 })
        await queue.drained()
        return { runs: inputs.length, different: new Set(inputs).size }
      }),
    )
    expect(ran).toEqual({ runs: refusal.waiting, different: refusal.waiting })

    // Ended tasks are deleted a moment later.
    const addAgain = (): Promise<unknown> =>
      page.evaluate(() =>
        window.keeper
          .queue('q')
          .add('echo', 'continues')
          .then((task) => task.result(), String),
      )
    await expect.poll(addAgain).toBe('continues')
  } finally {
    await context.close()
  }
})
