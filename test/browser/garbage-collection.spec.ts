import { chromium } from '@playwright/test'
import { chromiumArgs, findChromium } from './chromium.ts'
import { expect, test } from './fixtures.ts'
import { open } from './in-page.ts'
import { launchWithRetry } from './launch.ts'

/** Runs in the replica's worker, and collects garbage whenever a file is being opened. */
function collectDuringOpens(): void {
  const { prototype } = FileSystemFileHandle
  const original = Reflect.get(prototype, 'createSyncAccessHandle')
  Reflect.set(prototype, 'createSyncAccessHandle', function (this: FileSystemFileHandle, ...options: unknown[]) {
    void Reflect.get(globalThis, 'gc')?.({ type: 'major', execution: 'async' })
    return Reflect.apply(original, this, options)
  })
}

test('files are stored and read although garbage is collected while they are opened', async ({ server }, info) => {
  const { executablePath, env } = await findChromium()
  const context = await launchWithRetry(() =>
    chromium.launchPersistentContext(info.outputPath('profile'), {
      executablePath,
      env: { ...process.env, ...env },
      // An unknown engine writes its new files to the origin private file system.
      args: [...chromiumArgs(), '--js-flags=--expose-gc', '--user-agent=Unknown'],
    }),
  )
  try {
    const page = await context.newPage()
    await page.goto(`${server.origin}/test/browser/pages/blank.html`)
    await page.waitForFunction(() => 'tabkeeper' in window)
    await open(page, 'garbage')
    const [replica] = page.workers()
    expect(await replica?.evaluate('typeof gc')).toBe('function')
    await replica?.evaluate(collectDuringOpens)
    const text = await page.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await queue.worker({ read: (file: Blob) => file.text() })
      const job = await queue.map(
        'read',
        [...'collected'].map((letter) => new Blob([letter])),
      )
      return (await job.result({ timeout: 90_000 })).join('')
    })
    expect(text).toBe('collected')
    expect(await page.evaluate(async () => JSON.stringify(await indexedDB.databases()))).not.toContain('-files')
  } finally {
    await context.close()
  }
})
