import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'

const top = fileURLToPath(new URL('../..', import.meta.url))

interface Module {
  readonly pure?: boolean
  readonly clockless?: boolean
}
const modules = Object.entries<Module>(JSON.parse(readFileSync(join(top, 'modules.json'), 'utf8')).modules)
const FOLDERS = [...modules.map(([name]) => `src/${name}`), 'workers']

/** Lints this call in each folder of an empty project, and returns those that refuse it. */
function foldersThatRefuse(call: string): string[] {
  const cwd = mkdtempSync(join(tmpdir(), 'tabkeeper-lint-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const file of ['.gitignore', 'biome.json', 'scripts/entropy.grit', 'scripts/browsers.grit'])
    cpSync(join(top, file), join(cwd, file))
  for (const folder of FOLDERS) {
    mkdirSync(join(cwd, folder), { recursive: true })
    writeFileSync(join(cwd, folder, 'call.ts'), `export const value = ${call}\n`)
  }
  const biome = join(top, 'node_modules/@biomejs/biome/bin/biome')
  const { stdout } = spawnSync(process.execPath, [biome, 'lint', '--reporter=github'], { cwd, encoding: 'utf8' })
  const refusals = stdout.split('\n').filter((line) => line.startsWith('::error title=plugin'))
  return FOLDERS.filter((folder) => refusals.some((line) => line.includes(join(folder, 'call.ts'))))
}

test('the rule against clocks and random numbers applies to every module that may use none', () => {
  const deterministic = modules.flatMap(([name, { pure, clockless }]) => (pure || clockless ? [`src/${name}`] : []))
  expect(foldersThatRefuse('Math.random()')).toEqual(deterministic)
})

test('the rule against functions that browsers lack applies to every module but that of Node', () => {
  expect(foldersThatRefuse("URL.canParse('')")).toEqual(FOLDERS.filter((folder) => folder !== 'src/node'))
})
