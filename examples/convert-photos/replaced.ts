// A photo replaces an earlier one with the same path. A job cannot drop an item, so the earlier
// photo stays in its job, and the page leaves it out of all lists, counts and downloads.
import type { ItemFailure, JobProgress } from 'tabkeeper'
import type { Listed, Selection } from './album.ts'

/** A selection whose `total`, `progress` and `failures` count no replaced photo. */
export interface Current extends Selection {
  readonly listed: Listed
  readonly replaced: ReadonlySet<number>
  readonly progress: JobProgress
  readonly failures: readonly ItemFailure[]
}

/** Returns the indexes of the replaced photos, by the key of their selection. */
export function replacedIn(album: readonly Selection[]): Map<string, Set<number>> {
  const later = new Set<string>()
  const replaced = new Map<string, Set<number>>()
  for (const { key, shared } of album.toReversed()) {
    const paths = shared?.photos.map(([path]) => path) ?? []
    replaced.set(key, new Set(paths.flatMap((path, index) => (later.has(path) ? index : []))))
    for (const path of paths) later.add(path)
  }
  return replaced
}

export function currentOf(
  selection: Selection,
  listed: Listed,
  replaced: ReadonlySet<number>,
  allFailures: readonly ItemFailure[],
): Current {
  const { progress } = listed
  const failures = allFailures.filter(({ index }) => !replaced.has(index))
  const stored = [...replaced].filter((index) => index < progress.total).length
  const failed = Math.min(progress.failed, allFailures.length - failures.length)
  // Progress does not say which items are open. These counts are exact once the job has ended.
  const done = Math.min(progress.done, stored - failed)
  const open = Math.min(progress.open, stored - failed - done)
  return {
    ...selection,
    // With a new key, the thumbnails and the savings start again.
    key: replaced.size === 0 ? selection.key : `${selection.key}-${replaced.size}`,
    total: selection.total - replaced.size,
    listed,
    replaced,
    failures,
    progress: {
      ...progress,
      total: progress.total - stored,
      open: progress.open - open,
      done: progress.done - done,
      failed: progress.failed - failed,
    },
  }
}
