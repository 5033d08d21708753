// Virtual time does not depend on the machine, so each row of the pool benchmark has a floor.
import { setMaxListeners } from 'node:events'
import { expect, test } from 'vitest'
import { runVirtualJob } from '../../../bench/pool/virtual-job.ts'
import { titleOf, VIRTUAL_JOBS } from '../../../bench/pool/virtual-rows.ts'

// The tasks of a batch share their signals, and Node would warn of each.
setMaxListeners(0)

for (const job of VIRTUAL_JOBS) {
  test(`${titleOf(job)}: the efficiency is at least ${job.floor}`, { timeout: 600_000 }, async () => {
    const { ideal, took } = await runVirtualJob(job)
    expect(ideal / took).toBeGreaterThanOrEqual(job.floor)
  })
}
