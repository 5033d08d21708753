import { wait } from '../base/wait.ts'
import type { AnyTasks, Job, JobProgress, TaskMap, TaskQueue } from '../index.ts'
import { badArgument, checkKeeper, checkOptions, checkQueue } from './arguments.ts'
import { keepEqual } from './keep-equal.ts'
import { acrossSessions } from './reading.ts'
import { asError, type Follower, type Standing } from './source.ts'
import { type KeeperOrPromise, type Store, storeOf } from './store.ts'

/** The progress and the results of a job. */
export interface JobStatus<Out> extends Standing {
  /**
   * The number of items in each state. Null until it is loaded, or if there is no such job. The job
   * has ended when `open` is 0. Test that before `paused`, which stays true until `resume()`.
   */
  readonly progress: JobProgress | null
  /** The results so far, each at the index of its input. */
  readonly results: readonly (Out | undefined)[]
  /** Why the job waits, as in `job.report()`. Null unless it has made no progress for two seconds. */
  readonly reason: string | null
}

/** What to follow of a job. */
export interface JobStoreOptions {
  /**
   * With false, no results are downloaded, as for a progress bar. `results` then stays empty,
   * and failures show only in `progress`, unless one stops the job's ordered group.
   *
   * @defaultValue true
   */
  readonly results?: boolean
}

export const NO_JOB: JobStatus<never> = Object.freeze({
  progress: null,
  results: [],
  reason: null,
  isPending: true,
  error: null,
})

/** Results that arrive within this many milliseconds share one render. */
const SHOW_EVERY = 50
/** A report reads all tasks of the job, so the store asks only while the job stalls. */
const STALL_MS = 2000
/** The least time between two counts of a job's copies, in milliseconds. */
const COPIES_PAUSE = 1000

/** Shows one job. A later job with the same id gets a view of its own. */
class JobView<Out> {
  readonly #show: (change: Partial<JobStatus<Out>>) => void
  readonly #signal: AbortSignal
  #progress: JobProgress | null = null
  #results: Out[] = []
  #hasAll = false
  /** How many results are on screen. While they are read again, no shorter list replaces them. */
  shown: number

  constructor(show: (change: Partial<JobStatus<Out>>) => void, signal: AbortSignal, shown: number) {
    this.shown = shown
    this.#show = show
    this.#signal = signal
  }

  get hasOpenItems(): boolean {
    return (this.#progress?.open ?? 0) > 0
  }

  /** Resolves when the job has ended. */
  async followProgress(queue: TaskQueue<AnyTasks>, job: Job<Out>): Promise<void> {
    let timer: ReturnType<typeof setTimeout> | undefined
    let stall: AbortController | undefined
    const explain = async (): Promise<void> => {
      stall = new AbortController()
      const { signal } = stall
      for await (const reason of queue.watchJobReason(job.id, { signal })) if (!signal.aborted) this.#show({ reason })
    }
    const stopExplaining = (): void => {
      clearTimeout(timer)
      stall?.abort()
    }
    try {
      for await (const progress of job.events({ signal: this.#signal })) {
        stopExplaining()
        this.#progress = keepEqual(this.#progress, progress)
        this.#show({ progress: this.#progress, reason: null, isPending: false })
        if (progress.open > 0 || progress.inputs === 'adding') this.#show({ error: null })
        // Unless `explain` was aborted, this loop gets the same error.
        timer = setTimeout(() => explain().catch(() => undefined), STALL_MS)
      }
    } finally {
      stopExplaining()
    }
  }

  /**
   * Follows `onlyHere` of an ended job, which falls as its files are copied, until `stop` aborts.
   */
  async followCopies(queue: TaskQueue<AnyTasks>, job: Job<Out>, stop: AbortSignal): Promise<void> {
    if (!this.#progress?.onlyHere) return
    const copied = new AbortController()
    const changes = await queue.subscribeToFiles({ signal: AbortSignal.any([stop, copied.signal]) })
    while (this.#progress?.onlyHere && !stop.aborted) {
      await wait(COPIES_PAUSE)
      await changes.next()
      // `followJob` notices by itself that a job was deleted.
      const progress = await job.progress().catch(() => this.#progress)
      if (stop.aborted) return
      this.#progress = keepEqual(this.#progress, progress)
      this.#show({ progress: this.#progress })
    }
    copied.abort()
  }

  /** Settles when the job has ended. Results of an earlier call keep their identity. */
  async followResults(job: Job<Out>): Promise<void> {
    if (this.#hasAll && (await job.progress()).collected === 0) return
    const found: Out[] = []
    let count = 0
    let timer: ReturnType<typeof setTimeout> | undefined
    const flush = (): void => {
      clearTimeout(timer)
      timer = undefined
      this.shown = count
      this.#show({ results: [...this.#results] })
    }
    try {
      for await (const { index, value } of job.results({ signal: this.#signal })) {
        this.#results[index] ??= value
        found[index] = this.#results[index]
        count += 1
        if (count >= Math.min(this.shown, this.#progress?.done ?? this.shown)) timer ??= setTimeout(flush, SHOW_EVERY)
      }
      this.#hasAll = true
    } finally {
      this.#results = found
      flush()
    }
  }
}

/** Returns the function that follows a job of this queue by its id. */
export function followJob<Out>(queue: string, results: boolean): Follower<JobStatus<Out>> {
  return async (keeper, id, show, signal) => {
    const jobs = keeper.queue(queue)
    const find = () => acrossSessions(keeper, signal, () => jobs.job<Out>(id))
    let view: JobView<Out> | undefined
    /** Why the id may name another job than the one that `view` shows. */
    const replaced = new Set<'deleted' | 'gap'>()
    const changes = await jobs.subscribeToJob(id, {
      signal,
      hasOpenItems: () => view?.hasOpenItems === true,
      onReplaced: (cause) => replaced.add(cause),
    })
    let shown = 0
    while (!signal.aborted) {
      view = new JobView(show, signal, shown)
      while (!signal.aborted && replaced.size === 0) {
        const job = await find()
        // The store waits for both, so that it shows the final progress before an error.
        const ends =
          job && (await Promise.allSettled([view.followProgress(jobs, job), results && view.followResults(job)]))
        const failure = ends?.find((end) => end.status === 'rejected')
        if (job === null || (failure && (await find()) === null)) show({ ...NO_JOB, isPending: false })
        else if (replaced.size === 0) show({ isPending: false, error: failure ? asError(failure.reason) : null })
        const changed = new AbortController()
        // If its watch fails, so does the one below.
        if (job !== null) view.followCopies(jobs, job, AbortSignal.any([signal, changed.signal])).catch(() => undefined)
        await changes.next().finally(() => changed.abort())
      }
      if (replaced.has('deleted')) show({ results: NO_JOB.results })
      shown = replaced.has('deleted') ? 0 : view.shown
      replaced.clear()
    }
  }
}

/**
 * Returns a store of a job's progress and results, whichever page starts the job. The store follows
 * the id: before the job exists, and when it is retried, resumed or deleted. If `id` is null, it
 * stays pending. Once all items have ended, `error` is the first failure. While a failed task stops
 * the job's ordered group, `error` names that task and the remedy.
 *
 * @throws `BadArguments` if `keeper`, `queue` or an option is invalid.
 */
export function jobStore<M extends TaskMap<M>>(
  keeper: KeeperOrPromise,
  queue: TaskQueue<M>,
  id: string | null,
  options?: JobStoreOptions,
): Store<JobStatus<M[keyof M & string]['out']>>
/** The same with a queue's name, or with the type of the result given explicitly. */
export function jobStore<Out = unknown>(
  keeper: KeeperOrPromise,
  queue: string | Pick<TaskQueue<AnyTasks>, 'name' | 'tasks'>,
  id: string | null,
  options?: JobStoreOptions,
): Store<JobStatus<Out>>
export function jobStore<Out>(
  keeper: KeeperOrPromise,
  queue: string | { readonly name: string },
  id: string | null,
  options: JobStoreOptions = {},
): Store<JobStatus<Out>> {
  checkKeeper(keeper)
  const { results = true } = checkOptions(options, ['results'])
  if (typeof results !== 'boolean') throw badArgument('results', 'results must be true or false')
  return storeOf(keeper, id, NO_JOB, followJob<Out>(checkQueue(queue), results))
}
