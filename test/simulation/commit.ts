import { spawnSync } from 'node:child_process'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'

const git = (...args: string[]): string =>
  spawnSync('git', args, { cwd: dirname(fileURLToPath(import.meta.url)), encoding: 'utf8' }).stdout?.trim() ?? ''

/**
 * The short hash of the commit that runs, with a `+` if the sources differ from it. A seed means
 * nothing without it.
 */
export function commit(): string {
  const hash = git('rev-parse', '--short=7', 'HEAD')
  if (hash === '') return 'no commit'
  return git('status', '--porcelain', '--', ':/src', ':/test/simulation') === '' ? hash : `${hash}+`
}

/** Unless `TEST_SEED` is set, each commit begins at seeds of its own, and always at the same ones. */
export const firstSeed = (): number =>
  Number(process.env['TEST_SEED']) || Number.parseInt(git('rev-parse', '--short=7', 'HEAD').slice(0, 7), 16) || 1
