// Compares the sizes of the converted photos with those of their originals.
import { useEffect, useState } from 'react'
import type { Keeper } from 'tabkeeper'
import { useValue } from 'tabkeeper/react'
import { useDeviceId } from '../common/devices.tsx'
import { count } from '../common/status.ts'
import { converted, SAVINGS } from './album.ts'
import type { Current } from './replaced.ts'
import { useReading } from './use-reading.ts'

/** The number of compared photos, and their sizes in bytes. */
export interface Savings {
  readonly photos: number
  readonly before: number
  readonly after: number
}

const NONE: Savings = { photos: 0, before: 0, after: 0 }

const sum = (a: Savings, b: Savings): Savings => ({
  photos: a.photos + b.photos,
  before: a.before + b.before,
  after: a.after + b.after,
})

/**
 * Returns the savings of a selection. The device that has added it gets all results anyway, so that
 * one sums their sizes. It stores the sum, so that other devices and later visits fetch no photo.
 * They show no savings until that device has seen the job's end.
 */
export function useSavings(keeper: Keeper, selection: Current): Savings {
  const { progress } = selection
  const [savings, setSavings] = useState(NONE)
  const [counted] = useState(() => new Set<number>())
  const [stored, store, { isPending }] = useValue(`${SAVINGS}/${selection.key}`, NONE)
  const best = savings.photos > stored.photos ? savings : stored
  const device = useDeviceId(keeper)
  const isCounting = !isPending && selection.shared !== undefined && (selection.addedBy ?? device) === device
  const isBehind = isCounting && (progress.open > 0 || best.photos < progress.done)
  useEffect(() => {
    if (!isBehind && savings.photos > 0) store((old) => (savings.photos > old.photos ? savings : old))
  }, [isBehind, savings, store])
  // The sentence names how many photos it covers, and the thumbnails show why one is missing.
  useReading(isBehind ? progress : null, async (signal) => {
    for await (const { index, value } of converted(selection, signal, { ordered: false })) {
      if (counted.has(index)) continue
      counted.add(index)
      setSavings((old) => sum(old, { photos: 1, before: selection.shared!.photos[index]![1], after: value.size }))
    }
  })
  return best
}

function sizeText(bytes: number): string {
  if (bytes < 1e6) return `${Math.ceil(bytes / 1e3)} kB`
  return bytes < 1e9 ? `${(bytes / 1e6).toFixed(1)} MB` : `${(bytes / 1e9).toFixed(2)} GB`
}

/** Returns a sentence about the space that the selections save together. */
export function savingsText(all: readonly Savings[]): string {
  const { photos, before, after } = all.reduce(sum, NONE)
  if (photos === 0) return ''
  const scope = `in ${count(photos, 'photo')}`
  if (after >= before) return `No space saved: ${sizeText(before)} became ${sizeText(after)}, ${scope}.`
  const percent = Math.floor(100 - (100 * after) / before)
  return `Space saved: ${sizeText(before - after)} of ${sizeText(before)} (${percent} %), ${scope}.`
}
