import type { Batch, BatchProgress } from '../index.ts'
import { keepEqual } from './keep-equal.ts'
import { idOf } from './option-key.ts'
import { type Standing, sourceOf } from './source.ts'
import { sharedSources, useScope, useSource } from './use-source.ts'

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
 * the first failure, if any.
 */
export function useBatch<Out>(batch: Batch<Out> | null): BatchStatus<Out> {
  const scope = useScope()
  const key = batch === null ? null : JSON.stringify(['batch', idOf(batch)])
  // A *source* is an external store: it runs a function while a component uses it, and that
  // function publishes new state with `show`. Components with the same key share it. `keepEqual`
  // reuses the unchanged parts of the previous value, which avoids re-renders.
  const make = () =>
    sourceOf<BatchStatus<Out>>(UNKNOWN, async (show, signal) => {
      if (batch === null) return
      let shown: BatchProgress | null = null
      for await (const progress of batch.events({ signal })) {
        shown = keepEqual(shown, progress)
        show({ progress: shown, isPending: false })
      }
      show({ results: await batch.result({ signal }) })
    })
  return useSource(sharedSources, key, make, UNKNOWN, scope)
}
