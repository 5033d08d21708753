// Starts npm and the programs of packages on every platform. On Windows they are batch files, which
// need a shell, and a shell would interpret arguments such as `@smoke|@slow`. So Node runs their
// scripts directly.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The packages whose name differs from that of their program. */
const PACKAGES: Readonly<Record<string, string>> = {
  tsc: 'typescript',
  biome: '@biomejs/biome',
  playwright: '@playwright/test',
}

function scriptOf(program: string): string {
  const manifest = new URL(`../node_modules/${PACKAGES[program] ?? program}/package.json`, import.meta.url)
  const { bin } = JSON.parse(readFileSync(manifest, 'utf8'))
  return fileURLToPath(new URL(typeof bin === 'string' ? bin : bin[program], manifest))
}

/** Returns npm's own script, or undefined if `npm` can be started by its name. */
function npmScript(): string | undefined {
  const running = process.env['npm_execpath']
  if (running?.endsWith('npm-cli.js')) return running
  return process.platform === 'win32' ? join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js') : undefined
}

/** Returns the file and the arguments for `spawn`. `npx` must name a program of this checkout. */
export function withoutShell([program = '', ...args]: readonly string[]): [file: string, args: string[]] {
  if (program === 'npx') return [process.execPath, [scriptOf(args[0] ?? ''), ...args.slice(1)]]
  const script = program === 'npm' ? npmScript() : undefined
  return script === undefined ? [program, args] : [process.execPath, [script, ...args]]
}
