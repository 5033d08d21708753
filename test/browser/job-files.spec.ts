import { mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

test('a job takes a chosen folder with its paths, and only its unreadable files fail', async ({ tabs }, testInfo) => {
  const folder = testInfo.outputPath('album')
  mkdirSync(folder, { recursive: true })
  for (let n = 0; n < 80; n++) writeFileSync(join(folder, `${n}.txt`), n === 5 ? '' : `${n}.txt`)
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'album')
  await page.evaluate(() => document.body.insertAdjacentHTML('beforeend', '<input type="file" webkitdirectory>'))
  await page.setInputFiles('input', folder)
  const input = page.locator('input')
  // The browser remembers a file's state when a page first reads its size.
  const chosen = await input.evaluate(({ files }: HTMLInputElement) =>
    [...(files ?? [])].map(({ name, size }) => ({ name, size })),
  )
  const names = chosen.map(({ name }) => name)
  const bad = [2, 40, 60].map((at) => (names[at] === '5.txt' ? at + 1 : at))
  const [single, packed, removed] = bad.map((at) => join(folder, names[at] as string)) as [string, string, string]
  for (const path of [single, packed]) {
    writeFileSync(path, 'saved again')
    utimesSync(path, 1000, 1000)
  }
  rmSync(removed)
  const outcome = await input.evaluate(async (element: HTMLInputElement) => {
    const queue = window.keeper.queue('q')
    const starting = queue.map('describe', element.files as FileList)
    element.value = ''
    const job = await starting
    await queue.worker(new URL('/test/browser/pages/job-handlers.ts', location.href))
    await queue.drained()
    const results: string[] = []
    try {
      for await (const { value } of job.results({ ordered: true }))
        results.push(`${value.seen} ${value.file.webkitRelativePath}`)
    } catch (error) {
      results.push((error as Error).name)
    }
    const failures = (await job.failures()).map(({ index, failure }) => [index, failure.message])
    return { results, failures, retried: await job.retry() }
  })
  const good = names.filter((_, at) => !bad.includes(at))
  expect(outcome).toEqual({
    results: [...good.map((name) => `album/${name} ${name === '5.txt' ? '' : name} album/${name}`), 'TaskFailedError'],
    failures: bad.map((at, i) => [
      at,
      expect.stringContaining(`"${names[at]}" cannot be read: it was ${i < 2 ? 'changed' : 'moved'}`),
    ]),
    retried: 0,
  })
})

test('new inputs and results are not read back from disk, but are there after a reload', async ({ tabs }) => {
  const count = 10
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'recent')
  const countReads = `{
    const { getAll } = IDBObjectStore.prototype
    self.reads = 0
    IDBObjectStore.prototype.getAll = function (...query) {
      if (this.name === 'pieces') reads++
      return getAll.apply(this, query)
    }
  }`
  const reads = async (): Promise<number> =>
    Math.max(...(await Promise.all(page.workers().map((worker) => worker.evaluate<number>('self.reads ?? 0')))))
  const watch = (): Promise<unknown> => Promise.all(page.workers().map((worker) => worker.evaluate(countReads)))
  const texts = Array.from({ length: count }, (_, n) => `${n}`.repeat(600_000))
  await watch()
  const ids = await page.evaluate(async (texts) => {
    const queue = window.keeper.queue('q')
    await queue.worker({ mark: async (file: File) => new Blob([file.name, await file.arrayBuffer()]) })
    const ids: string[] = []
    for (const text of texts) {
      const task = await queue.add('mark', new File([text], 'name'))
      if ((await (await task.result()).text()) !== `name${text}`) throw new Error('The result is wrong.')
      ids.push(task.id)
    }
    return ids
  }, texts)
  // The plain path has two reads for each task. On a busy machine, a file may leave the memory unread.
  expect(await reads()).toBeLessThan(count)

  await page.reload()
  await open(page, 'recent')
  await watch()
  const stored = await page.evaluate((ids) => {
    const queue = window.keeper.queue('q')
    return Promise.all(ids.map(async (id) => (await queue.handle('mark', id).result()).text()))
  }, ids)
  expect(stored.map((text, n) => text === `name${texts[n]}`)).toEqual(texts.map(() => true))
  expect(await reads()).toBeGreaterThanOrEqual(count)
})
