// `npm run test:engines`: one story for each promise of the README, on the packed library, in other
// browsers than the one of the other tests. Prints a table of them, which docs/testing.md has, too.
// `-- --lacks` only says what is missing, and `-- WORD…` runs only the engines and stories whose
// names hold one of the words.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser } from './browser.ts'
import { ENGINES, type Engine } from './engines.ts'
import { Play } from './play.ts'
import { addNextVersion, serveApplication } from './site.ts'
import { STORIES } from './stories.ts'
import { Trail, within } from './trail.ts'

const top = fileURLToPath(new URL('../../..', import.meta.url))

const onlyLacks = process.argv.includes('--lacks')
const words = process.argv.slice(2).map((word) => word.toLowerCase())
const chosen = <T>(all: readonly T[], nameOf: (one: T) => string): readonly T[] => {
  const some = all.filter((one) => words.some((word) => nameOf(one).toLowerCase().includes(word)))
  return some.length > 0 ? some : all
}
const engines = chosen(ENGINES, ({ name }) => name)
const stories = chosen(Object.entries(STORIES), ([title]) => title)

/** Plays all stories in one browser. Resolves with a cell of the table for each. */
async function playAll(engine: Engine, site: string, folder: string): Promise<Map<string, string>> {
  const trail = new Trail()
  const start = async (profile: string): Promise<Browser> => {
    const browser = await within(engine.start(join(folder, engine.name, profile)))
    if (!browser.version.startsWith(engine.version))
      throw new Error(`${engine.name} was to be tested, and this is ${browser.version}.`)
    return trail.follow(browser, `${profile} browser`)
  }
  const cells = new Map<string, string>()
  let browser = await start('own')
  console.log(`\n${engine.name}: ${browser.version}`)
  for (const [i, [title, story]] of stories.entries()) {
    const began = performance.now()
    const took = () => `${((performance.now() - began) / 1000).toFixed(1)} s`
    const play = new Play(browser, start, `${site}?ensemble=story-${i}`)
    try {
      const how = await within(story(play))
      await within(play.end())
      cells.set(title, how ?? 'yes')
      console.log(`passed  ${title} (${took()})`)
    } catch (error) {
      cells.set(title, 'FAILED')
      process.exitCode = 1
      console.log(`FAILED  ${title} (${took()})\n${error instanceof Error ? (error.stack ?? error.message) : error}`)
      console.log(trail.report())
      await within(play.end()).catch(() => undefined)
    }
    browser = play.browser
  }
  await within(browser.close())
  return cells
}

const lacks = engines.map((engine) => engine.lacks()).filter((one) => one !== null)
if (lacks.length > 0) {
  for (const line of lacks) console.error(line)
  process.exit(1)
}
if (onlyLacks) process.exit(0)

const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-engines-'))
const began = performance.now()
try {
  const site = await serveApplication(top, folder)
  await addNextVersion(folder)
  const columns: Map<string, string>[] = []
  for (const engine of engines) columns.push(await playAll(engine, site.url, join(folder, 'profiles')))
  const row = (...cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  const table = [
    row('', ...engines.map(({ name }) => name)),
    row(...['', ...engines].map(() => '---')),
    ...stories.map(([title]) => row(title, ...columns.map((cells) => cells.get(title) ?? ''))),
  ].join('\n')
  console.log(`\n${table}`)
  const isWhole = engines.length === ENGINES.length && stories.length === Object.keys(STORIES).length
  if (isWhole && !readFileSync(join(top, 'docs/testing.md'), 'utf8').includes(table)) {
    console.log('\ndocs/testing.md has another table.')
    process.exitCode = 1
  }
  await site.close()
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
}
console.log(
  `\ntest:engines: ${process.exitCode ? 'FAILED' : 'passed'} after ${Math.round((performance.now() - began) / 1000)} s`,
)
process.exit()
