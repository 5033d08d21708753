// A job cannot drop an item, so a replaced photo stays in its job, and the page leaves it out of
// all lists, counts and downloads.
import type { ItemFailure, JobProgress } from 'tabkeeper'
import type { Listed, Selection } from './album.ts'
import { convertedReplacements } from './replacements.ts'

/** A selection whose `total`, `progress` and `failures` count no replaced photo. */
export interface Current extends Selection {
  readonly listed: Listed
  readonly replaced: ReadonlySet<number>
  readonly progress: JobProgress
  readonly failures: readonly ItemFailure[]
}

/** Returns the indexes of the replaced photos, by the id of their selection. */
export function replacedIn(
  album: readonly Selection[],
  failuresOf: (listed: Listed) => readonly ItemFailure[],
): Map<string, Set<number>> {
  const replaced = new Map(album.map(({ id }) => [id, new Set<number>()]))
  for (const { shared, listed } of album) {
    if (!shared?.replaces || !listed) continue
    for (const { id, index } of convertedReplacements(shared.replaces, listed.progress, failuresOf(listed)))
      replaced.get(id)?.add(index)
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
