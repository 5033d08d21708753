import { queryObjects } from 'node:v8'
import { expect, test } from 'vitest'
import { FilesRun } from '../../simulation/files/run.ts'
import { live } from '../../simulation/run.ts'
import { World } from '../../simulation/world.ts'

// One process plays thousands of lives, and each would keep some 5 MB or more. What Node holds
// until a finalizer has run is free only after several collections, so these tests ask repeatedly.

test('a simulation run with tasks leaks no memory', async () => {
  expect(await live(1, { profile: 'tasks' })).toMatchObject({ failure: null })
  await expect.poll(() => queryObjects(World)).toBe(0)
})

test('a simulation run with files leaks no memory', async () => {
  expect(await new FilesRun(1).live()).toMatchObject({ failure: null })
  await expect.poll(() => queryObjects(FilesRun)).toBe(0)
})
