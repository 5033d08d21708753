import { expect, test } from 'vitest'
import { keepEqual } from '../../../src/stores/keep-equal.ts'

test("a task's report keeps its identity while the Dates in its progress are equal", () => {
  const report = (time: number) => ({ progress: { eta: new Date(time) } })
  for (const time of [5, Number.NaN]) {
    const shown = report(time)
    expect(keepEqual(shown, report(time))).toBe(shown)
    expect(keepEqual(shown, report(6))).toEqual(report(6))
  }
  expect(keepEqual(5, new Date(5))).toEqual(new Date(5))
})
