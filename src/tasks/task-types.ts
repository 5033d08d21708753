import type { Op } from '../client/api.ts'
import type { FileProgress } from '../files/api.ts'
import type { WaitOptions } from '../recipes/deadline.ts'
import type { FencingToken } from '../recipes/hold.ts'
import type { Labels } from './names.ts'
import type { RetryOptions } from './records/retry-policy.ts'
import type { OnDepFail, TaskFailure } from './records/task-record.ts'

/**
 * The types of a task's input and output. Values arrive as `structuredClone` would copy them, with
 * these exceptions: a Date, or any other object with `toJSON`, arrives as what that returns (but
 * bytes stay bytes); a property that is undefined is left out; of the platform's own objects only
 * File and Blob can be sent, and ImageData and FileList as a plain object and a list.
 */
export interface TaskType<In = unknown, Out = unknown> {
  readonly in: In
  readonly out: Out
}

/** The tasks of a queue by their names, for the pages that add them and the pages that run them. */
export type TaskMap<M> = unknown extends M ? AnyTasks : { readonly [K in keyof M]: TaskType }

/**
 * For a queue without a type parameter: tasks of every name, whose inputs and outputs TypeScript
 * does not check.
 */
// biome-ignore lint/suspicious/noExplicitAny: a handler may take its input for what the author knows it to be
export type AnyTasks = Readonly<Record<string, TaskType<any, any>>>

export interface AddOptions {
  /**
   * If a task with this id exists, nothing is added: see `onDuplicate`. 1 to 128 letters, digits or
   * `._:@-`, of which the first is a letter, a digit or `_`. Default: a random id.
   */
  readonly id?: string
  /**
   * An integer. Tasks with lower numbers run first; with `group`, before others of their group.
   * Equal ones run in the order in which they were added. Default 0.
   */
  readonly priority?: number
  /** Milliseconds before the first attempt, by the dispatcher's clock. Default 0. */
  readonly delay?: number
  /**
   * The earliest time of the first attempt: a Date, or milliseconds since 1970, by the dispatcher's
   * clock. If it has passed, the task can start at once. Not together with `delay`.
   */
  readonly runAt?: Date | number
  /**
   * How often a failed attempt may be repeated, or an object that also says how long to wait before
   * that. Default: never.
   */
  readonly retry?: number | RetryOptions
  /**
   * How many workers may be lost while they run the task. With the next one it fails. Default 3.
   */
  readonly maxCrashes?: number
  /**
   * Milliseconds that an attempt may take, including the time in which its files are fetched. An
   * attempt that takes longer has failed. Default: no limit.
   */
  readonly timeout?: number
  /**
   * Milliseconds after it was added within which the task must end. If it has not, it fails
   * (`Expired`), even if it runs. A retry by hand removes the limit. Default: no limit.
   */
  readonly expires?: number
  /** Labels that the worker must have, with the same values. */
  readonly requires?: Labels
  /**
   * Tasks of one affinity go to the same worker while that has a free slot. 1 to 128 characters.
   */
  readonly affinity?: string
  /** Groups take turns, and can have limits of their own: see `configure`. Written like an id. */
  readonly group?: string
  /**
   * Tasks and jobs that must have ended before the first attempt. If one does not exist, `add`
   * rejects with NoNode; a cycle is refused with BadArguments. One request holds some 10,000
   * (TooLarge), and a job of any size counts as one.
   */
  readonly after?: readonly (string | { readonly id: string })[]
  /**
   * What to do when a task of `after` fails or is cancelled: `fail` too (the default), or `run` all
   * the same.
   */
  readonly onDepFail?: OnDepFail
  /**
   * What to do if a task with this `id` exists: `join` it (the default), so that `add` gives its
   * handle, or `reject` with NodeExists. If that task has another name, `add` rejects in any case.
   */
  readonly onDuplicate?: 'join' | 'reject'
  /** What becomes of the task if another one with the same key has not ended. */
  readonly dedup?: DedupOptions
  /**
   * Gives up adding: `add` rejects with Aborted, and nothing is added. Without effect once the
   * files of the input are stored and the task is being written.
   */
  readonly signal?: AbortSignal
  /** Called with the number of bytes of the input's files that are stored so far, and of all. */
  readonly onProgress?: (progress: FileProgress) => void
}

/** A new task is a duplicate while another one with the same key has not ended. */
export interface DedupOptions {
  /** Written like an id. */
  readonly key: string
  /**
   * What becomes of a duplicate:
   *
   * - `join` (the default): it is not added, and `add` gives the handle of the other one.
   * - `reject`: it is refused with NodeExists.
   * - `replace`: it takes the place of the other one, which is cancelled even if it runs.
   * - `debounce`, together with `delay`: it takes the place of the other one, but lets an attempt
   *   that runs already go on. So of a burst only the last task runs, `delay` milliseconds after it
   *   was added.
   * - `rerun`, without `after`: it runs after the one that runs now, in place of another one that
   *   waits for that.
   *
   * With `replace` and `debounce`, no attempt of an earlier task of the key begins once the new one
   * was added.
   */
  readonly mode?: 'join' | 'reject' | 'replace' | 'debounce' | 'rerun'
  /**
   * A new task is also a duplicate if another one with its key was added less than this number of
   * milliseconds ago and has ended. Then every mode but `reject` means `join`. Give it with each
   * task of the key: the new one's number decides, and an ended one is kept for its own. Default 0.
   */
  readonly throttle?: number
}

/** A task for `addAll`. */
export type TaskItem<M extends TaskMap<M>> = {
  readonly [K in keyof M & string]: {
    readonly name: K
    readonly input: M[K]['in']
    readonly options?: AddOptions
  }
}[keyof M & string]

/** `waiting`: for a worker or a limit. `delayed`: for its time. `blocked`: for other tasks. */
export type TaskState = 'waiting' | 'delayed' | 'blocked' | 'running' | 'done' | 'failed' | 'cancelled'

/** What a queue knows of a task. */
export interface TaskReport {
  readonly id: string
  readonly name: string
  readonly state: TaskState
  /**
   * Why the task is in this state, in words. Never empty while the task has not ended. For a task
   * that is done, it says so if no open browser has a file of the result, and names the device.
   */
  readonly reason: string
  /**
   * The number of the attempt that runs or would come next, from 0; once the task is done, that of
   * the attempt that completed it.
   */
  readonly attempt: number
  /**
   * The id of the worker that runs the task, or that has ended its last attempt with a result or an
   * error; else null.
   */
  readonly worker: string | null
  /** How many attempts have failed since the task was added or retried by hand. */
  readonly fails: number
  /** How many workers were lost while they ran the task, since it was added or retried by hand. */
  readonly crashes: number
  /** What the handler has passed to `progress` last, or undefined. */
  readonly progress: unknown
  /** The latest 50 lines that the handler has logged. */
  readonly log: readonly string[]
  /**
   * Why an attempt has failed last, why the task has ended without a result, or, if it waits
   * because of its files, which one is missing or that there was no room; else null.
   */
  readonly failure: TaskFailure | null
  /** The labels of `worker`, while that is open; else null. */
  readonly workerLabels: Labels | null
  /**
   * In how many browsers each file of its input is stored at least: with 1, it is lost with that
   * browser. Another copy is made when another browser is here. Null: the task has no files, or has
   * ended.
   */
  readonly copies: number | null
}

export interface ResultOptions extends WaitOptions {
  /** Called with the number of bytes of the result's files that have arrived so far, and of all. */
  readonly onProgress?: ((progress: FileProgress) => void) | undefined
}

/** A task of a queue. Any page that knows the id can have a handle of it. */
export interface TaskHandle<Out> {
  readonly id: string
  /**
   * What the handler has returned. Waits until the task has ended and the files of its result have
   * arrived. The wait goes on in the next session if the page has slept. Rejects with
   * TaskFailedError or TaskCancelledError; with Timeout, Aborted, or SessionExpired or Closed if
   * there is no further session, and the task goes on; with NoNode if there is no such task, or if
   * it ended long ago and was deleted; with QuotaExceeded, StorageFailed or Unsupported if this
   * page cannot take the files. A file of more than 64 MiB can only be read while the queue keeps
   * the task.
   */
  result(options?: ResultOptions): Promise<Out>
  /** Rejects with NoNode as `result` does. */
  state(): Promise<TaskState>
  /**
   * The state and the reason for it, with progress, log and failures. Rejects with NoNode as
   * `result` does.
   */
  report(): Promise<TaskReport>
  /**
   * A report now, and again each time that the handler reports something or an attempt ends, until
   * the task has ended. The beginning of an attempt gives no report. A slow reader gets the latest
   * report, and not each one. Throws Aborted, NoNode as `result` does, and SessionExpired or Closed
   * if there is no further session.
   */
  events(options?: { readonly signal?: AbortSignal }): AsyncGenerator<TaskReport, void, undefined>
  /**
   * Lets a failed or cancelled task wait again, with all its attempts. The same for a task that is
   * done, if no open browser has a file of its result, and its report says that it can run again.
   * False: it is none of these; or it
   * was cancelled and its input is gone, because a newer task of its key had replaced it, or a page
   * of an earlier build has cancelled it. It waits for those tasks of its `after` that have not
   * ended; one that has failed does not hold it up. Rejects with NodeExists while another task that
   * has not ended has its deduplication key, and with NoNode as `result` does.
   */
  retry(): Promise<boolean>
  /**
   * Lets a delayed task run now: one with `delay` or `runAt`, or one that waits for its next
   * attempt. False: it has ended, or has no such time. Rejects with NoNode as `result` does.
   */
  runNow(): Promise<boolean>
  /**
   * The input as text for people, or the result once the task is done, cut to 2000 characters.
   * Files are named and not fetched. Rejects with NoNode as `result` does.
   */
  preview(): Promise<string>
  /**
   * Ends the task at once and for good. If it runs, the handler's signal aborts, and the run cannot
   * complete. Rejects with NoNode as `result` does.
   */
  cancel(reason?: string): Promise<'cancelled' | 'already-finished'>
}

/** What a handler gets in addition to its input. */
export interface TaskContext {
  readonly id: string
  /** The number of this attempt, from 0. */
  readonly attempt: number
  /**
   * The id of the worker that runs the task: `TaskWorker.id`, which the task's report shows, too.
   */
  readonly worker: string
  /** Aborts with a RunEndedError once this run cannot complete the task any more. */
  readonly signal: AbortSignal
  /**
   * For systems outside the ensemble, which can refuse older attempts: `token.zxid` grows with each
   * attempt of this task.
   */
  readonly token: FencingToken
  /**
   * An operation for a `multi` of your own while the task runs. The `multi` is refused (NoNode)
   * once this run has lost the task.
   */
  guard(): Op
  /** For an item of a job, the position of its input, from 0; otherwise undefined. */
  readonly index: number | undefined
  /**
   * For an item of a job, the job's `shared`; otherwise undefined. It is the same object for all
   * items in one page or Web Worker, while that runs at most four jobs.
   */
  // biome-ignore lint/suspicious/noExplicitAny: a handler may take it for what the author knows it to be
  readonly shared: any
  /**
   * The results of the tasks in `after`, in that order; for a job, the list of its results. With
   * `onDepFail: 'run'`, one that has no result is represented by its error.
   */
  // biome-ignore lint/suspicious/noExplicitAny: as above
  after(): Promise<any[]>
  /** What an earlier attempt has saved, or undefined. */
  readonly checkpoint: unknown
  /**
   * Saves a value for the next attempt, which finds it in `checkpoint`. Resolves when a quorum has
   * it. At most 16 KiB (TooLarge), and without files. Rejects with RunEndedError once this run has
   * lost the task.
   */
  saveCheckpoint(state: unknown): Promise<void>
  /**
   * Sets the progress that the task's report shows. It is written with each checkpoint, at the end
   * of the attempt, and otherwise at most once a second. It cannot have files. A value of more than
   * 4 KiB is dropped, with a warning in the console.
   */
  progress(value: unknown): void
  /**
   * Adds a line to the log that the task's report shows: the latest 50 lines, of 300 characters
   * each.
   */
  log(line: string): void
  /**
   * Has these operations committed together with the completion, and so exactly once. If they are
   * refused, the attempt has failed.
   */
  alsoCommit(ops: readonly Op[]): void
}

/**
 * Runs a task. It may be called more than once for a task, but only one run completes it. What it
 * throws fails the attempt.
 */
export type Handler<In, Out> = (input: In, context: TaskContext) => Out | PromiseLike<Out>

/** The handlers of a worker, by the names of their tasks. */
export type Handlers<M extends TaskMap<M>> = { readonly [K in keyof M]?: Handler<M[K]['in'], M[K]['out']> }

export interface WorkerOptions {
  /**
   * How many tasks the worker runs at a time, 1 to 1024. Default 1. With `'cores'`, the machine's
   * cores are divided evenly among all such workers of this browser and origin that take tasks, and
   * each gets at least one slot. Without Web Locks it gets all cores; in Node 20 it gets one slot.
   */
  readonly slots?: number | 'cores'
  /**
   * True: the handlers are idempotent, so a task that is late at one such worker may run at an idle
   * one concurrently, although nothing has failed. The first result counts, and the other run's
   * signal aborts. Both runs have the same `attempt`, `token` and `guard()`. Default false.
   */
  readonly speculative?: boolean
  /**
   * For Web Workers: each is replaced after so many tasks, because the memory of wasm never
   * shrinks. A batch of a job's items counts as one task. Default: never.
   */
  readonly renewAfter?: number
  /**
   * For Web Workers: milliseconds within which the module must call `serveTasks` (WorkerFailed).
   * Default: no limit, and a warning in the console after 30 s.
   */
  readonly loadTimeout?: number
  /** What tasks can ask for by `requires`. */
  readonly labels?: Labels
  /**
   * What to do while the page is hidden: go on (`keep`, the default), take no new tasks (`pause`),
   * or also give back what runs (`return`). A frozen page gives back its tasks in any case.
   */
  readonly whenHidden?: 'keep' | 'pause' | 'return'
  /** Closes the worker at once. It gives back the tasks that it runs. */
  readonly signal?: AbortSignal
}
