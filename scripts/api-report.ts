// Writes the package's declarations, without comments, into docs/api-report, so that every change
// of the public surface shows in a diff: `npm run api-report`. With `--check` it writes nothing,
// and exits with 1 if a report is out of date. It reads lib/, so the package must be built.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

const top = fileURLToPath(new URL('..', import.meta.url))
const { values: flags } = parseArgs({ options: { check: { type: 'boolean' } } })
const FOLDER = 'docs/api-report'

const withoutComments = (declarations: string): string =>
  declarations
    .replaceAll('\r\n', '\n')
    .replace(/^ *\/\*\*[\s\S]*?\*\/\n/gm, '')
    .replace(/\n{3,}/g, '\n\n')

for (const file of readdirSync(`${top}lib`).filter((name) => name.endsWith('.d.ts'))) {
  const path = `${FOLDER}/${file.replace('.d.ts', '.txt')}`
  const report = withoutComments(readFileSync(`${top}lib/${file}`, 'utf8'))
  if (!flags.check) {
    mkdirSync(top + FOLDER, { recursive: true })
    writeFileSync(top + path, report)
  } else if (!existsSync(top + path) || readFileSync(top + path, 'utf8').replaceAll('\r\n', '\n') !== report) {
    console.error(`The public API differs from ${path}. If that is intended, run \`npm run api-report\`.`)
    process.exitCode = 1
  }
}
