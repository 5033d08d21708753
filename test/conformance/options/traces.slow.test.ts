// Runs a fixed program for each option and default, and compares what it observes with the files in
// traces/. See README.md.
// @module-tag full
import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { buildSources } from './build.ts'
import type { Case } from './cases/parts.ts'
import { CASES } from './cases.ts'
import type { Observed } from './trace.ts'
import { formatTraces } from './trace-file.ts'
import { World } from './world.ts'

const build = await buildSources()

async function observe({ name, run }: Case): Promise<Observed> {
  const world = new World(build)
  await world.time.run(run(world)).catch((cause: unknown) => {
    throw new Error(`The program has not ended: ${name}`, { cause })
  })
  return { ...world.trace.seen }
}

function areAlike(one: Observed, other: Observed): boolean {
  const text = formatTraces(new Map([['', one]]), '')
  return formatTraces(new Map([['', other]]), text) === text
}

const refusals = (observed: Observed): number => JSON.stringify(observed).split('BadArguments').length

test.each(Object.entries(CASES))(
  'the options of %s behave as recorded',
  { timeout: 1_800_000 },
  async (file, cases) => {
    const seen = new Map<string, Observed>()
    const observeOnce = async (one: Case): Promise<Observed> => {
      const observed = seen.get(one.name) ?? (await observe(one))
      seen.set(one.name, observed)
      return observed
    }
    for (const one of cases) {
      const observed = await observeOnce(one)
      if (one.unlike === undefined) continue
      const without = await observeOnce(one.unlike)
      expect.soft(areAlike(without, observed), `The option has no effect: ${one.name}`).toBe(false)
      expect.soft(refusals(observed), `The value is refused: ${one.name}`).toBeLessThanOrEqual(refusals(without))
    }
    const path = fileURLToPath(new URL(`traces/${file}.txt`, import.meta.url))
    const recorded = existsSync(path) ? readFileSync(path, 'utf8') : ''
    await expect(formatTraces(seen, recorded)).toMatchFileSnapshot(path)
  },
)
