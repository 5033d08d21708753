// Follows the album, which is the queue's list of jobs.
import { useEffect, useEffectEvent, useMemo, useState } from 'react'
import type { ItemFailure } from 'tabkeeper'
import { useJobs, useKeeperState, useValues } from 'tabkeeper/react'
import { keyOf, useLoaded } from '../common/loaded.ts'
import { type Listed, type Meta, QUEUE, type Selection, type Shared, skippedIn } from './album.ts'
import { fromOldSelection, OLD_LIST, type OldSelection } from './old-data.ts'
import { currentOf, replacedIn } from './replaced.ts'

/**
 * Returns the selections of all devices, the oldest first, and the paths of the skipped files.
 * `current` has the selections with photos that were not replaced.
 */
export function useAlbum() {
  const { jobs, isPending, error } = useJobs<Meta, Blob>(QUEUE)
  const old = useValues<OldSelection>(OLD_LIST)
  const described = jobs.filter(({ job }) => job.meta)
  const shared = useShared(described)
  const byId = new Map(jobs.map((listed) => [listed.job.id, listed]))
  const album: readonly Selection[] = [
    ...old.values
      .flatMap(({ value }) => value ?? [])
      .sort((a, b) => a.addedAt - b.addedAt)
      .map((selection) => fromOldSelection(selection, byId.get(selection.id))),
    ...described.map((listed) => {
      const key = keyOf(listed)
      return { ...listed.job.meta!, id: listed.job.id, key, listed, shared: shared[key] }
    }),
  ]
  const named = album.flatMap(({ key, shared }) => (shared ? key : [])).join()
  // biome-ignore lint/correctness/useExhaustiveDependencies: Progress changes the album, but no name.
  const skipped = useMemo(() => skippedIn(album), [named])
  const failures = useAllFailures(jobs)
  const replaced = replacedIn(album, failures)
  const current = album.flatMap((selection) => {
    const { id, listed } = selection
    const one = listed && currentOf(selection, listed, replaced.get(id)!, failures(listed))
    return one?.total ? one : []
  })
  return { album, current, jobs, skipped, isPending: isPending || old.isPending, error: error ?? old.error }
}

/** Returns a function that returns the failed items of a job. */
function useAllFailures(jobs: readonly Listed[]): (listed: Listed) => readonly ItemFailure[] {
  const failing = jobs.filter(({ progress }) => progress.failed > 0)
  const state = failing.map((one) => `${keyOf(one)} ${one.progress.failed} ${one.progress.open === 0}`).join()
  const load = async (one: Listed) => [keyOf(one), await one.job.failures()] as const
  const loaded = useLoaded(state || null, async () => new Map(await Promise.all(failing.map(load))))
  return (listed) => (listed.progress.failed > 0 && loaded?.get(keyOf(listed))) || []
}

/** Returns the `shared` value of each job by its key, as soon as it has arrived. */
function useShared(jobs: readonly Listed[]): Readonly<Record<string, Shared>> {
  const [loaded, setLoaded] = useState<Record<string, Shared>>({})
  const loadMissing = useEffectEvent((signal: AbortSignal) => {
    for (const listed of jobs.filter((one) => !(keyOf(one) in loaded)))
      listed.job.shared<Shared>({ signal }).then(
        (shared) => setLoaded((all) => ({ ...all, [keyOf(listed)]: shared })),
        // The page shows that the names are missing.
        (error) => signal.aborted || console.debug(error),
      )
  })
  const keys = jobs.map(keyOf).join()
  const { state } = useKeeperState()
  useEffect(() => {
    if (keys === '' || state === 'closed') return
    const stop = new AbortController()
    loadMissing(stop.signal)
    return () => stop.abort()
  }, [keys, state])
  return loaded
}
