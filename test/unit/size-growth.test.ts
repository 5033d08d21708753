import { expect, test } from 'vitest'
import { compareSize } from '../../scripts/size-growth.ts'

test('a size needs a review if it has grown by over 2 %, or was never recorded', () => {
  expect(compareSize(102_000, 100_000)).toEqual({ change: '+2.0 %', needsReview: false })
  expect(compareSize(102_001, 100_000).needsReview).toBe(true)
  expect(compareSize(90_000, 100_000)).toEqual({ change: '-10.0 %', needsReview: false })
  expect(compareSize(1, undefined)).toEqual({ change: 'not recorded', needsReview: true })
})
