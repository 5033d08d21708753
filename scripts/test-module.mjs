// `npm run test:module -- zab`: checks one module of src/ while you work on it: types, lint and its own
// tests.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const top = fileURLToPath(new URL('..', import.meta.url))
const modules = readdirSync(`${top}src`, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
const named = process.argv.slice(2)

if (named.length === 0 || named.some((name) => !modules.includes(name))) {
  console.error(`npm run test:module -- NAME: checks one module, or several. The modules: ${modules.join(', ')}.`)
  process.exit(2)
}

const tests = named.map((name) => `test/unit/${name}`).filter((folder) => existsSync(top + folder))
const steps = [
  ['tsc', '-b', ...named.map((name) => `src/${name}`), 'test'],
  ['biome', 'check', ...named.map((name) => `src/${name}`), ...tests],
  ...(tests.length > 0 ? [['vitest', 'run', ...tests]] : []),
]
for (const command of steps) {
  console.log(`\n${command.join(' ')}`)
  const { status } = spawnSync('npx', ['--no-install', ...command], { cwd: top, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
