// Virtual time does not depend on the machine, so each row of the pool benchmark has a floor.
import { setMaxListeners } from 'node:events'
import { expect, test } from 'vitest'
import { cases } from '../../fixtures/fast-check.ts'
import { runVirtualJob } from '../../simulation/virtual-pool/virtual-job.ts'
import { titleOf, VIRTUAL_JOBS } from '../../simulation/virtual-pool/virtual-rows.ts'

// The tasks of a batch share their signals, and Node would warn of each.
setMaxListeners(0)

/** The row with a hundred devices takes as long as all others together. */
const DEVICES_MAX = cases({ ci: 8, nightly: 100 })

for (const job of VIRTUAL_JOBS.filter(({ devices }) => devices <= DEVICES_MAX)) {
  test(`${titleOf(job)}: the efficiency is at least ${job.floor}`, { timeout: 600_000 }, async () => {
    const { ideal, took } = await runVirtualJob(job)
    expect(ideal / took).toBeGreaterThanOrEqual(job.floor)
  })
}
