import type { Batch, BatchProgress } from '../index.ts'
import { keepEqual } from '../stores/keep-equal.ts'
import { asError, type Standing } from '../stores/source.ts'
import { idOf } from './option-key.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** The result of {@link useBatch}. */
export interface BatchStatus<Out> extends Standing {
  /** The number of tasks in each state, or null until it is loaded. */
  readonly progress: BatchProgress | null
  /** The results in the order of the tasks, or undefined until all of them are done. */
  readonly results: readonly Out[] | undefined
}

const UNKNOWN: BatchStatus<never> = Object.freeze({ progress: null, results: undefined, isPending: true, error: null })

/**
 * Returns the progress and the results of a batch of tasks. `batch` is the result of
 * `queue.addAll`; while it is null, the hook stays pending. Once all tasks have ended, `error` is
 * the first failure, if any, until that task is retried.
 *
 * The hook keeps results that the queue's retention deletes.
 */
export function useBatch<Out>(batch: Batch<Out> | null): BatchStatus<Out> {
  const unknown: BatchStatus<Out> = UNKNOWN
  return useFollowed(
    sharedSources,
    ['batch'],
    batch && String(idOf(batch)),
    unknown,
    async (_keeper, _key, show, signal) => {
      if (batch === null) return
      const succeeded = new AbortController()
      const changes = batch.subscribe(AbortSignal.any([signal, succeeded.signal]))
      let shown: BatchProgress | null = null
      for (; !signal.aborted; await changes.next()) {
        try {
          for await (const progress of batch.events({ signal })) {
            shown = keepEqual(shown, progress)
            show({ progress: shown, isPending: false })
            if (progress.open > 0) show({ error: null })
          }
          show({ results: await batch.result({ signal }), error: null })
          // The batch has succeeded. It stays complete when retention deletes its tasks.
          return succeeded.abort()
        } catch (error) {
          show({ isPending: false, error: asError(error) })
        }
      }
    },
  )
}
