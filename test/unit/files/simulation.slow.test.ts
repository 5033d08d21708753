import { expect, it } from 'vitest'
import { FilesRun } from '../../simulation/files/run.ts'

const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 6) }, (_, i) => i + 1)

it.each(SEEDS)(
  'no task lacks its file in the simulation with seed %i',
  async (seed) => {
    const { failure, marks } = await new FilesRun(seed).live()
    expect({ failure, marks }).toMatchObject({ failure: null, marks: { added: expect.any(Number) } })
  },
  120_000,
)
