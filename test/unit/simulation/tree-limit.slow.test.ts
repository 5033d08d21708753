import { expect, test } from 'vitest'
import { TreeLimitRun } from '../../simulation/space/tree-limit.ts'

test.each([1, 2, 3])('replicas with different limits hold the same tree, seed %i', async (seed) => {
  const { failure, marks } = await new TreeLimitRun(seed).live()
  expect(failure).toBeNull()
  expect(marks['space-refused']).toBeGreaterThan(0)
})
