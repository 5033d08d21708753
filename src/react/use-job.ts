import type { JobProgress } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useJob}. */
export interface JobStatus<Out> extends Standing {
  /** The number of items in each state. Null until it is loaded, or if there is no such job. */
  readonly progress: JobProgress | null
  /** The results so far, each at the index of its input. */
  readonly results: readonly (Out | undefined)[]
}

const UNKNOWN: JobStatus<never> = Object.freeze({ progress: null, results: [], isPending: true, error: null })

/** Results that arrive within this many milliseconds share one render. */
const SHOW_EVERY = 50

/**
 * Returns the progress and the results of a job, whichever page has started it. While `id` is null,
 * the hook stays pending. Once all items have ended, `error` is the first failure, if any.
 */
export function useJob<Out = unknown>(queue: string, id: string | null): JobStatus<Out> {
  const unknown: JobStatus<Out> = UNKNOWN
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  // `known` is the non-null `id`. `keepEqual` reuses the unchanged parts of the previous value,
  // which avoids re-renders.
  return useFollowed(sharedSources, ['job', queue], id, unknown, async (keeper, known, show, signal) => {
    const job = await keeper.queue(queue).job<Out>(known)
    if (job === null) return show({ isPending: false })
    const showProgress = async (): Promise<void> => {
      let shown: JobProgress | null = null
      for await (const progress of job.events({ signal })) {
        shown = keepEqual(shown, progress)
        show({ progress: shown, isPending: false })
      }
    }
    const showResults = async (): Promise<void> => {
      const results: Out[] = []
      let timer: ReturnType<typeof setTimeout> | undefined
      const flush = (): void => {
        clearTimeout(timer)
        timer = undefined
        show({ results: [...results] })
      }
      try {
        for await (const { index, value } of job.results({ signal })) {
          results[index] = value
          timer ??= setTimeout(flush, SHOW_EVERY)
        }
      } finally {
        if (timer !== undefined) flush()
      }
    }
    // Wait for both, so that the final progress is shown before an error.
    for (const outcome of await Promise.allSettled([showProgress(), showResults()])) {
      if (outcome.status === 'rejected') throw outcome.reason
    }
  })
}
