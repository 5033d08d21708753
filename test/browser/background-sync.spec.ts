// The outbox example's service worker. A headless shell has no Background Sync.
import { test } from './applications.ts'
import { expect, type Page } from './fixtures.ts'

/** Lists the sizes of the journals. With `skipsWait`, it makes a new one look as if it was in use. */
const journalSizes = (page: Page, { skipsWait = false } = {}): Promise<number[]> =>
  page.evaluate(async (skips) => {
    const sizes: number[] = []
    for await (const [name, handle] of (await navigator.storage.getDirectory()).entries()) {
      if (handle.kind !== 'file' || !/^tabkeeper-[0-9a-f]{32}-/.test(name)) continue
      const file = await handle.getFile()
      sizes.push(file.size)
      if (!skips || file.size !== 1 || new Uint8Array(await file.arrayBuffer())[0] !== 0) continue
      const stream = await handle.createWritable()
      await stream.write(new Uint8Array(2))
      await stream.close()
    }
    return sizes
  }, skipsWait)

const ENDINGS = [
  ['closed', 'closed @slow'],
  ['killed', 'killed while it used its journal @whole-browser'],
  ['late', 'killed after two minutes @slow'],
] as const

for (const [ending, title] of ENDINGS) {
  test(`Background Sync sends what was written offline, after the page was ${title}`, async ({
    profile,
    applications,
    crash,
    complaints,
  }) => {
    const user = `sync-${ending}`
    const page = await profile.open(`${applications}/examples/outbox/`)
    const context = page.context()
    await page.evaluate((name) => {
      localStorage.setItem('outbox-user', name)
      dispatchEvent(new Event('storage'))
    }, user)
    await expect(page.getByText('Nothing is waiting.')).toBeVisible()
    await page.evaluate(async () => void (await navigator.serviceWorker.ready))
    if (ending === 'killed') await expect.poll(() => journalSizes(page, { skipsWait: true })).toContain(2)
    await context.setOffline(true)
    if (ending === 'late') await page.waitForTimeout(120_000)
    else await page.reload()
    await expect(page.getByText('Nothing is waiting.')).toBeVisible()

    const save = async (text: string): Promise<void> => {
      await page.getByLabel('Text').fill(text)
      await page.getByRole('button', { name: 'Save' }).click()
      await expect(page.getByLabel('Text')).toHaveValue('')
    }
    await save('one')
    const photo = { name: 'photo.jpg', mimeType: 'image/jpeg', buffer: Buffer.alloc(700_000, 7) }
    await page.getByLabel('Attach files').setInputFiles(photo)
    await save('two')
    await save('three')
    if (ending !== 'closed') {
      expect(Math.max(...(await journalSizes(page)))).toBeGreaterThan(2)
      await crash(page)
    } else await page.close()

    const received = async (): Promise<unknown[]> => {
      const changes = await (await fetch(`${applications}/api/outbox/received?user=${user}`)).json()
      return changes.map(({ text, bytes }: { text: string; bytes?: number }) => bytes ?? text)
    }
    expect(await received()).toEqual([])
    // The crash has also ended the service worker, to which Playwright cannot send commands any more.
    await (ending === 'closed' ? context.setOffline(false) : profile.restart())
    await expect.poll(received).toEqual(['one', 700_000, 'two', 'three'])
    expect(complaints.splice(0).filter((line) => !/ERR_INTERNET_DISCONNECTED/.test(line))).toEqual([])
  })
}
