// The record of `npm run test:full`, in a repository whose simulator is a script of one line.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, expect, test } from 'vitest'
import { FullRun } from '../../scripts/stages/full-run.ts'
import { type Stage, selectStages } from '../../scripts/stages/table.ts'

const MAIN = fileURLToPath(new URL('../../scripts/stages/main.ts', import.meta.url))
const STAGES = selectStages('full', [])
const stageOf = (name: string): Stage => selectStages('full', [name])[0] ?? expect.unreachable()

/** Fails while the ignored file `out/broken` exists, and notes its seed. */
const SIMULATOR = `const fs = require('node:fs')
  fs.appendFileSync('out/seeds', process.env.TEST_SEED + '\\n')
  process.exitCode = Number(fs.existsSync('out/broken'))`

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

function fullRun(...args: string[]): { status: number | null; stdout: string; started: string[] } {
  const { status, stdout } = spawnSync(process.execPath, [MAIN, 'full', ...args], { encoding: 'utf8' })
  return {
    status,
    stdout,
    started: [...stdout.matchAll(/^(?:passed|FAILED) {2}(\S+) \(/gm)].map(([, name = '']) => name),
  }
}

async function recordPasses(stages: readonly Stage[]): Promise<void> {
  const record = new FullRun()
  for (const stage of stages) await record.record(stage, async () => ({ ok: true }))
}

function dueOf(...names: string[]): string[] {
  const record = new FullRun()
  return names.filter((name) => record.whyDue(stageOf(name)) !== null)
}

beforeEach(() => {
  const before = process.cwd()
  const top = mkdtempSync(join(tmpdir(), 'tabkeeper-full-run-'))
  process.chdir(top)
  write('package.json', JSON.stringify({ scripts: { sim: 'node test/sim.cjs' } }))
  write('test/sim.cjs', SIMULATOR)
  write('.gitignore', 'out/')
  write('src/a.ts', '1')
  write('guide.md', 'Text\n```js\n1\n```\n')
  const git = (...args: string[]) => execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test', ...args])
  git('init', '--quiet')
  git('add', '.')
  git('commit', '--quiet', '--no-gpg-sign', '--message', 'Begin')
  return () => {
    process.chdir(before)
    rmSync(top, { recursive: true })
  }
})

test('a run continues with the stages that have not passed, and repeats a named one', async () => {
  await recordPasses(STAGES.filter(({ name }) => name !== 'sim-zab'))
  expect(fullRun('--status')).toMatchObject({ status: 1, stdout: expect.stringContaining('never run:\n  sim-zab\n') })
  expect(fullRun()).toMatchObject({ status: 0, started: ['sim-zab'] })
  expect(fullRun()).toMatchObject({ status: 0, started: [] })
  expect(fullRun('--status').status).toBe(0)

  write('out/broken', '')
  expect(fullRun('sim-tree')).toMatchObject({ status: 1, started: ['sim-tree'] })
  expect(fullRun('--status')).toMatchObject({ status: 1, stdout: expect.stringMatching(/^failed.*\n {2}sim-tree\n/) })
})

test('a stage that is interrupted has not passed, even if it had before', async () => {
  await recordPasses([stageOf('unit')])
  void new FullRun().record(stageOf('unit'), () => new Promise<never>(() => undefined))
  expect(dueOf('unit')).toEqual(['unit'])
})

test('a stage has not passed on files that changed while it ran', async () => {
  await new FullRun().record(stageOf('unit'), async () => {
    write('src/a.ts', '2')
    return { ok: true }
  })
  expect(dueOf('unit')).toEqual(['unit'])
  write('src/a.ts', '1')
  expect(dueOf('unit')).toEqual(['unit'])
})

test.each<[string, () => void, string[]]>([
  ['an edited source', () => write('src/a.ts', '2'), ['unit', 'browser-1']],
  ['a deleted source', () => rmSync('src/a.ts'), ['unit', 'browser-1']],
  ['a source that Git does not know yet', () => write('src/b.ts', ''), ['unit', 'browser-1']],
  ["a guide's program", () => write('guide.md', 'Text\n```js\n2\n```\n'), ['unit', 'browser-1']],
  ['a unit test', () => write('test/a.test.ts', ''), ['unit']],
  ['a browser test', () => write('test/a.spec.ts', ''), ['browser-1']],
  ["a guide's prose", () => write('guide.md', 'Other text\n```js\n1\n```\n'), []],
  ['a new page without code', () => write('decision.md', 'Text'), []],
  ['an ignored file', () => write('out/a.log', ''), []],
])('%s outdates the stages that it can affect', async (_, change, due) => {
  await recordPasses([stageOf('unit'), stageOf('browser-1')])
  change()
  expect(dueOf('unit', 'browser-1')).toEqual(due)
})

test('a stage with another command has not passed', async () => {
  await recordPasses([{ ...stageOf('sim-zab'), command: ['true'] }])
  expect(dueOf('sim-zab')).toEqual(['sim-zab'])
})

test('a fresh seed is saved, and stays until it has passed', () => {
  write('out/broken', '')
  const { stdout } = fullRun('fresh-sim')
  rmSync('out/broken')
  expect([fullRun('fresh-sim').status, fullRun('fresh-sim').status]).toEqual([0, 0])
  const [failed, repeated, next] = readFileSync('out/seeds', 'utf8').split('\n')
  expect(stdout).toContain(`TEST_SEED=${failed}`)
  expect([repeated === failed, next === failed]).toEqual([true, false])
  expect(readFileSync('test/full-run.json', 'utf8')).toContain(`"seed":${next}`)
})
