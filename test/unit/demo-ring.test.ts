import { expect, test } from 'vitest'
import { discOf, labelOf, overlap, placeOf, scaleOf } from '../../demo/ring-layout.ts'

test.each([2, 3, 5, 6, 7, 8, 9, 12, 20, 30])('of %i members, no disc or other label covers a label', (count) => {
  const members = Array.from({ length: count }, (_, index) => index)
  const covered: string[] = []
  for (const leader of members) {
    for (const own of members.filter((index) => index !== leader)) {
      const discs = members.map((index) => discOf(placeOf(index, count), scaleOf(count), index === leader))
      const taken = [...discs]
      for (const [index, disc] of discs.entries()) {
        if (index !== own && index !== leader) continue
        const label = labelOf(index === own ? 'this page' : 'leader', disc, taken)
        if (taken.some((other) => overlap(label, other) >= 1)) covered.push(`${index}: leader ${leader}, own ${own}`)
        taken.push(label)
      }
    }
  }
  expect(covered).toEqual([])
})
