// Runs the rows of the pool benchmark in virtual time.
// @module-tag full
import { setMaxListeners } from 'node:events'
import { cases } from '../../../fixtures/fast-check.ts'
import { testFigures } from '../../../fixtures/figures.ts'
import { runVirtualJob } from '../../../simulation/virtual-pool/virtual-job.ts'
import { titleOf, VIRTUAL_JOBS } from '../../../simulation/virtual-pool/virtual-rows.ts'

// The tasks of a batch share their signals, and Node would warn of each.
setMaxListeners(0)

/** The row with a hundred devices takes as long as all others together. */
const DEVICES_MAX = cases({ ci: 8, nightly: 100 })

testFigures(
  VIRTUAL_JOBS.filter(({ devices }) => devices <= DEVICES_MAX).map((job) => ({
    title: titleOf(job),
    recorded: 1 / job.efficiency,
    async measure() {
      const { ideal, took } = await runVirtualJob(job)
      return took / ideal
    },
  })),
)
