// Puts writes into the journals of tabs, and finds those files.
import { expect, type Page, type Profile } from './fixtures.ts'
import { open, settled } from './in-page.ts'

/** A journal without records has at most so many bytes. */
export const EMPTY_BYTES = 2

/** Makes all existing files look old to the page's workers, which use no journal in its first minute. */
export const ageFiles = (page: Page) =>
  page.evaluate(() => {
    window.Worker = class extends Worker {
      constructor(url: string | URL, options?: WorkerOptions) {
        const code = `import '${url}'; Object.defineProperty(File.prototype, 'lastModified', { value: 0 })`
        super(URL.createObjectURL(new Blob([code], { type: 'text/javascript' })), options)
      }
    }
  })

/** The length of the journal of this page's replica, or 0 if it has none. */
export const ownJournal = (page: Page) =>
  page.evaluate(async () => {
    const { ensembleId, replica } = await window.keeper.inspect()
    const root = await navigator.storage.getDirectory()
    const file = await root.getFileHandle(`tabkeeper-${ensembleId}-${replica}`).catch(() => null)
    return (await file?.getFile())?.size ?? 0
  })

/** Opens tabs whose journals are in use. */
export async function journaled(profile: Profile, ensemble: string, count = 3): Promise<readonly Page[]> {
  const first = await profile.tabs(count)
  await Promise.all(first.map((page) => open(page, ensemble)))
  await settled(first)
  for (const page of first) await expect.poll(() => ownJournal(page)).toBe(1)
  await profile.restart()
  const pages = await profile.tabs(count)
  await Promise.all(pages.map((page) => ageFiles(page).then(() => open(page, ensemble))))
  await settled(pages)
  await pages[0]?.evaluate(() => window.keeper.create('/kept').then(() => undefined))
  const write = async () => {
    await pages[0]?.evaluate(() => window.keeper.setData('/kept', 'x').then(() => undefined))
    // A tab that adopts the log of one that opens later leaves a fourth journal behind.
    return (await Promise.all(pages.map(ownJournal))).filter((bytes) => bytes > EMPTY_BYTES).length
  }
  await expect.poll(write, { intervals: [50] }).toBe(pages.length)
  return pages
}

/** The lengths of all journals of this browser. */
export const journals = (page: Page) =>
  page.evaluate(async () => {
    const found: number[] = []
    const root = await navigator.storage.getDirectory()
    for await (const [name, entry] of root as unknown as AsyncIterable<[string, FileSystemFileHandle]>)
      if (/^tabkeeper-[0-9a-f]{32}-\d+$/.test(name)) found.push((await entry.getFile()).size)
    return found
  })

/** Twenty writes, one after the other. The browser ends before they move into IndexedDB. */
export const writeTwenty = (page: Page) =>
  page.evaluate(async () => {
    for (let n = 10; n < 30; n++) await window.keeper.create(`/kept/${n}`)
  })
export const TWENTY = Array.from({ length: 20 }, (_, n) => String(10 + n))
