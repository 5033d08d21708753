import type { JobProgress } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

export interface JobStatus<Out> extends Standing {
  /**
   * How many of the items are in which state; null until they are read, and if there is no such
   * job.
   */
  readonly progress: JobProgress | null
  /** The results so far, each at the index of its input. */
  readonly results: readonly (Out | undefined)[]
}

const UNKNOWN: JobStatus<never> = Object.freeze({ progress: null, results: [], isPending: true, error: null })

/** Results that arrive within so many milliseconds share one render. */
const SHOW_EVERY = 50

/**
 * The progress and the results of a job, on whichever page it was started. While `id` is null, the
 * hook waits. `error`: the first failure, once all items have ended.
 */
export function useJob<Out = unknown>(queue: string, id: string | null): JobStatus<Out> {
  const unknown: JobStatus<Out> = UNKNOWN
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
    // The last progress is shown before an error.
    for (const outcome of await Promise.allSettled([showProgress(), showResults()])) {
      if (outcome.status === 'rejected') throw outcome.reason
    }
  })
}
