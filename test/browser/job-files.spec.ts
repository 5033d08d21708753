import { mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, type Page, test } from './fixtures.ts'
import { inspect, open } from './in-page.ts'
import { releasedPage } from './released-pages.ts'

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

test('no pack is written while a tab of 0.4 is open, even if it has no worker @slow', async ({ tabs, openPage }) => {
  const [today] = (await tabs(1)) as [Page]
  await open(today, 'mixed')
  await today.evaluate(async () => void (await window.keeper.queue('q').worker({ same: (file: Blob) => file })))
  const run = (name: string): Promise<void> =>
    today.evaluate(async (id) => {
      const files = Array.from({ length: 40 }, (_, n) => new Blob([String(n)]))
      await (await window.keeper.queue('q').map('same', files, { id })).result()
    }, name)
  await run('before')
  const old = await openPage(releasedPage('0.4'))
  await old.waitForFunction(() => 'tabkeeper' in window)
  await open(old, 'mixed')
  expect((await inspect(today)).links).toHaveLength(1)
  await run('beside')
  const read = (name: string): Promise<unknown> =>
    old.evaluate(async (id) => {
      const job = await window.keeper.queue('q').job<Blob>(id)
      return job?.result().then(
        (files) => files[39]?.text(),
        ({ code }) => code,
      )
    }, name)
  expect([await read('before'), await read('beside')]).toEqual(['MarshallingError', '39'])
})
