import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'

/** Runs the simulator's command, as the stages do. */
function sim(...args: readonly string[]) {
  const { status, stdout } = spawnSync(process.execPath, ['test/simulation/main.ts', ...args], { encoding: 'utf8' })
  return { status, lines: stdout.trimEnd().split('\n') }
}

test('the command fails if one seed in some hundreds fails', { timeout: 600_000 }, () => {
  const { status, lines } = sim('--mutation', 'canary', '--walk', '--seeds', '1-400')
  expect(status).toBe(1)
  const [, passed, failed] = /^(\d+) passed, (\d+) failed$/.exec(lines.at(-1) ?? '') ?? []
  expect(Number(passed)).toBeGreaterThan(Number(failed))
  expect(Number(failed)).toBeGreaterThan(0)
  expect(lines.some((line) => /^seed \d+ failed at commit \S+: Error: canary/.test(line))).toBe(true)
  expect(sim('--walk', '--seeds', '1-400').status).toBe(0)
})

test.each([
  // With the seeds before these the mutant fails almost without faults, so there is nothing to
  // remove.
  { harness: ['--profile', 'zab'], seeds: '20-300' },
  { harness: ['--walk'], seeds: '1-2000' },
])(
  'a failure of $harness is reduced to fewer faults, and these still cause it',
  { timeout: 600_000 },
  ({ harness, seeds }) => {
    const mutant = ['--mutation', 'no-truncation', ...harness]
    const found = sim(...mutant, '--seeds', seeds, '--stop').lines.join('\n')
    const seed = /seed (\d+) failed/.exec(found)?.[1] ?? 'none'
    const shrunk = sim(...mutant, '--shrink', seed)
    expect(shrunk.status).toBe(1)
    const [, before, after] = /: (\d+) faults shrunk to (\d+) in/.exec(shrunk.lines.join('\n')) ?? []
    expect(Number(after)).toBeLessThan(Number(before))
    const [, only] = /--only '([^']*)'/.exec(shrunk.lines.join('\n')) ?? []
    const [, shape] = /--shape '([^']*)'/.exec(shrunk.lines.join('\n')) ?? []
    const part = [...mutant, '--trace', seed, '--only', only ?? '', ...(shape === undefined ? [] : ['--shape', shape])]
    const again = sim(...part)
    expect(again.status).toBe(1)
    // The trace is the same up to the failure.
    expect(shrunk.lines.slice(0, again.lines.length - 1)).toEqual(again.lines.slice(0, -1))
    // Without these faults the seed passes.
    expect(sim(...mutant, '--trace', seed, '--only', 'none').status).toBe(0)
  },
)
