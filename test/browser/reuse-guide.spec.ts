import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { blocksOf } from '../fixtures/documents.ts'
import { start, withoutTypes } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { test } from './servers.ts'

/** Set REUSE_FILES to 3000 for the guide's folder. */
const FILES = Number(process.env['REUSE_FILES'] ?? 150)

/** Returns a word of letters that is unique to the number. */
const wordOf = (n: number): string => String(n).replace(/\d/g, (digit) => 'abcdefghij'.charAt(Number(digit)))

test('the program of the guide runs only the edited files, on a second device and across a reload', async ({
  browsers,
  servers,
}) => {
  const options = JSON.stringify({
    ensemble: 'guide',
    signaling: [await servers.signal()],
    secret: crypto.randomUUID(),
  })
  const [guide = ''] = blocksOf('test/browser/reuse-guide.spec.ts', 'docs/guides/reuse.md', 1)
  const program = guide
    .replace("{ ensemble: 'guide' })", `${options}); window.keeper = keeper`)
    .replace('async words(file: File) {', '$& await onRun(file.name);')
    .replace(
      /console\.log\(`indexed.*/,
      'console.log(JSON.stringify(await Promise.all(lists.map(async (list, at) => [files[at].name, await list.text()]))))',
    )
  const expected = new Map<string, string>()
  const save = (name: string, word: string): void => {
    writeFileSync(join(servers.folder, 'notes', name), `The ${word}, the end.`)
    expected.set(name, `the\n${word}\nend`)
  }
  mkdirSync(join(servers.folder, 'notes'))
  for (let n = 0; n < FILES; n++) save(`${n}.txt`, wordOf(n))

  let ran: string[] = []
  let gate = Promise.resolve()
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  for (const page of [laptop, phone]) await page.exposeFunction('onRun', (name: string) => ran.push(name) && gate)
  const load = async (page: Page): Promise<void> => {
    await start(page, withoutTypes(program))
    await page.evaluate(() => window.programEnded)
  }
  const choose = (page: Page) => page.setInputFiles('input', join(servers.folder, 'notes'))
  const indexOf = async (page: Page): Promise<unknown> => {
    await page.waitForFunction(() => window.printed.length > 0, undefined, { timeout: 0 })
    return new Map(JSON.parse(await page.evaluate(() => window.printed[0] as string)))
  }
  const jobs = () => laptop.evaluate(async () => (await window.keeper.queue('index').jobs()).map(({ id }) => id))

  await load(laptop)
  await choose(laptop)
  expect(await indexOf(laptop)).toEqual(expected)
  expect(ran).toHaveLength(FILES)
  const [first] = await jobs()

  const edited = Array.from({ length: 10 }, (_, n) => (n === 0 ? 'new.txt' : `${(n * FILES) / 10}.txt`))
  for (const name of edited) save(name, 'changed')
  rmSync(join(servers.folder, 'notes', '1.txt'))
  expected.delete('1.txt')
  ran = []
  let open = (): void => undefined
  gate = new Promise((resolve) => {
    open = resolve
  })
  await load(phone)
  await choose(phone)
  await expect.poll(jobs).not.toContain(first)
  await expect.poll(() => ran.length).toBeGreaterThan(0)

  await phone.reload()
  await phone.waitForFunction(() => window.tabkeeper !== undefined)
  await load(phone)
  await choose(phone)
  open()
  expect(await indexOf(phone)).toEqual(expected)
  // An item that was running on the phone has started a second time.
  expect([...new Set(ran)].sort()).toEqual(edited.sort())
  expect(await jobs()).toHaveLength(1)
})
