// Loads the details of a job that `useJobs` does not list.
import { useEffect, useEffectEvent, useState } from 'react'
import type { ItemFailure, ListedJob } from 'tabkeeper'
import { useKeeperState } from 'tabkeeper/react'

/**
 * Returns the latest value of `load`, which runs again when `key` changes or the page reconnects.
 * While `key` is null, there is no value.
 */
export function useLoaded<T>(key: string | null, load: (signal: AbortSignal) => Promise<T>): T | undefined {
  const [value, setValue] = useState<T>()
  const loadLatest = useEffectEvent(load)
  const { state } = useKeeperState()
  useEffect(() => {
    if (key === null || state === 'closed') return setValue(undefined)
    const stop = new AbortController()
    loadLatest(stop.signal).then(
      (loaded) => stop.signal.aborted || setValue(loaded),
      // The job was deleted or the connection was lost, and the page shows either.
      (error) => stop.signal.aborted || console.debug(error),
    )
    return () => stop.abort()
  }, [key, state])
  return value
}

export function useFailures({ job, progress: { failed, open } }: ListedJob): readonly ItemFailure[] {
  return useLoaded(failed > 0 ? `${failed} ${open === 0}` : null, () => job.failures()) ?? []
}

/** A job that was deleted and added again has the same id, but another key. */
export const keyOf = ({ job }: ListedJob): string => `${job.id}-${job.addedAt}`
