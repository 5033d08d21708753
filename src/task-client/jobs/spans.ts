// Sets of a job's items, as sorted lists of spans.
import type { ItemRange } from '../../task-model/records/job-records.ts'

/** The items from the first index up to, and not including, the second. */
export type Span = readonly [number, number]

export const spanOf = ({ first, count }: Pick<ItemRange, 'first' | 'count'>): Span => [first, first + count]

/** Sorts and merges spans. The other functions expect spans in this form. */
export function union(spans: readonly Span[]): readonly Span[] {
  const merged: [number, number][] = []
  for (const [from, to] of [...spans].sort((a, b) => a[0] - b[0])) {
    const last = merged.at(-1)
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to)
    else if (from < to) merged.push([from, to])
  }
  return merged
}

/** Returns the position of the first span that ends after this index. */
function search(spans: readonly Span[], index: number): number {
  let low = 0
  for (let high = spans.length; low < high;) {
    const middle = (low + high) >> 1
    if ((spans[middle] as Span)[1] > index) high = middle
    else low = middle + 1
  }
  return low
}

export const overlaps = (spans: readonly Span[], [from, to]: Span): boolean =>
  (spans[search(spans, from)]?.[0] ?? to) < to

export const includes = (spans: readonly Span[], index: number): boolean => overlaps(spans, [index, index + 1])

/** Returns the items of `spans` that are not in `others`. */
export function difference(spans: readonly Span[], others: readonly Span[]): readonly Span[] {
  const left: Span[] = []
  for (let [from, to] of spans) {
    for (let at = search(others, from); from < to; at++) {
      const [cutFrom, cutTo] = others[at] ?? [to, to]
      if (from < cutFrom) left.push([from, Math.min(cutFrom, to)])
      from = cutTo
    }
  }
  return left
}

export const sizeOf = (spans: readonly Span[]): number => spans.reduce((sum, [from, to]) => sum + to - from, 0)

export function* indexesOf(spans: readonly Span[]): Generator<number, void, undefined> {
  for (const [from, to] of spans) for (let index = from; index < to; index++) yield index
}
