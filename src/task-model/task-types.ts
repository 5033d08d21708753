import type { Op } from '../client/api.ts'
import type { FileProgress } from '../files/api.ts'
import type { WaitOptions } from '../recipes/deadline.ts'
import type { FencingToken } from '../recipes/hold.ts'
import type { Labels } from './names.ts'
import type { RetryOptions } from './records/retry-policy.ts'
import type { OnDepFail, TaskFailure } from './records/task-record.ts'

/**
 * Declares the types of a task's input and output, for a {@link TaskMap}.
 *
 * Values arrive as `structuredClone` would copy them, with these exceptions:
 *
 * - An object with `toJSON` arrives as the result of `toJSON`, except for a Date and binary data.
 * - An instance without properties, such as one with only private fields, is refused.
 * - A property that is undefined is left out.
 * - Of the browser's own objects, only File and Blob can be sent. An ImageData arrives as a plain
 *   object, and a FileList as an array.
 *
 * A value that JSON can represent is stored as JSON, so an object that occurs twice in it is stored
 * twice.
 */
// biome-ignore lint/suspicious/noExplicitAny: a handler may take `shared` for what the author knows it to be
export interface TaskType<In = unknown, Out = unknown, Shared = any> {
  /** The type of the input, which is passed to `add` and to the handler. */
  readonly in: In
  /** The type of the output, which the handler returns and `result()` resolves with. */
  readonly out: Out
  /** The type of a job's option `shared`, and of `context.shared`. Unchecked if it is omitted. */
  readonly shared?: Shared
}

/** The type of `shared` that a {@link TaskType} declares. Unchecked if it declares none. */
// biome-ignore lint/suspicious/noExplicitAny: as above
export type SharedOf<T> = 'shared' extends keyof T ? Required<T>['shared'] : any

/**
 * The type parameter of a queue: it maps each task name to a {@link TaskType}. Share it between the
 * pages that add tasks and the pages that run them.
 */
export type TaskMap<M> = unknown extends M ? AnyTasks : { readonly [K in keyof M]: TaskType }

/**
 * Derives a {@link TaskMap} from an object of handlers. A task's input has the type of its
 * handler's first parameter, and its result the awaited return type. A second parameter of the type
 * `TaskContext<Shared>` declares the type of `shared`. See {@link TaskType} for values that arrive
 * as another type, such as an instance of a class.
 *
 * A module that calls `serveTasks(handlers)` can export `handlers`. Import it with `import type`,
 * so that the page does not load the module.
 *
 * @example
 * ```ts
 * const handlers = { count: (text: string) => text.split(' ').length }
 * const queue = keeper.queue<TasksOf<typeof handlers>>('words')
 * await queue.worker(handlers)
 * const task = await queue.add('count', 'one two three')
 * console.log(await task.result()) // 3
 * ```
 */
export type TasksOf<H> = {
  readonly [K in keyof H]-?: NonNullable<H[K]> extends (input: infer In, context: infer Context) => infer Out
    ? TaskType<In, Awaited<Out>, SharedOf<NonNullable<Context>>>
    : never
}

/**
 * The {@link TaskMap} of a queue without a type parameter. It allows every task name, and
 * TypeScript does not check inputs and outputs.
 */
// biome-ignore lint/suspicious/noExplicitAny: a handler may take its input for what the author knows it to be
export type AnyTasks = Readonly<Record<string, TaskType<any, any>>>

/** The options of {@link TaskQueue.add}, which refuses an unknown one with `BadArguments`. */
export interface AddOptions {
  /**
   * The task's id: any well-formed string of 1 to 255 characters, such as a file's name. If a task
   * with this id exists, nothing is added, and a call that differs from that task's is refused: see
   * `onDuplicate`.
   *
   * Ids are compared exactly, without Unicode normalization.
   *
   * An id is stored unchanged if it has up to 128 ASCII letters, digits or `._:@-`, and starts with
   * a letter, a digit or `_`. Any other is stored as a readable part and a hash. Reports, lists,
   * events and `context.id` have this *stored id*. Every call accepts both forms.
   *
   * A handle's `id` and the `taskId` of its errors have the form that you have passed, as do errors
   * about a job as a whole. Errors about a job's items, or about a taken or missing task, have the
   * stored id. To find a handle's task in a list, take the id of its report.
   *
   * @defaultValue a random id
   */
  readonly id?: string
  /**
   * A value that describes the task, such as a label for a list or a `traceparent`. The task's
   * reports have it, also after its end, and so does `context.meta`, except at a guest. It is copied
   * like an input. A call that joins an existing task, by `id` or by `dedup`, does not change it.
   * More than 4,096 bytes are refused with `TooLarge`, and a file with `BadArguments`.
   *
   * It is never compared, so it may have a timestamp. A task that replaces another has its own, and
   * each task of a schedule has that of the schedule's `options`.
   */
  readonly meta?: unknown
  /**
   * An integer. Tasks with lower numbers run first, and tasks with equal numbers run in the order
   * in which they were added. A task with files is added once they are stored, except in an ordered
   * group. With `group`, the priority only applies within the group.
   *
   * An urgent task overtakes tasks that are already prefetched only at its own worker.
   *
   * @defaultValue 0
   */
  readonly priority?: number
  /**
   * Milliseconds before the first attempt. They are measured by the clock of the dispatcher, which
   * assigns the queue's tasks to workers.
   *
   * The delay starts when the task is stored.
   *
   * @defaultValue 0
   */
  readonly delay?: number
  /**
   * The earliest time of the first attempt: a Date, or milliseconds since 1970, by the dispatcher's
   * clock. If the time has passed, the task can start immediately. Cannot be combined with `delay`.
   */
  readonly runAt?: Date | number
  /**
   * How many times the task is retried after a failed attempt, or an object that also sets the
   * backoff. `Infinity` sets no limit.
   *
   * @defaultValue 0
   */
  readonly retry?: number | RetryOptions
  /**
   * How many workers may be lost while they run the task. If one more is lost, the task fails. A
   * lost worker does not count towards `retry`. With 0, a trap of WebAssembly also fails the
   * attempt in a Web Worker or child process that has run other tasks, where it otherwise requeues
   * the task. `Infinity` sets no limit.
   *
   * A browser stops a service worker routinely, so the stops of a keeper with `workerHost` are
   * counted separately. A task survives 30 times as many of them: 90 by default, and none with 0.
   * A new checkpoint restarts their count, so a checkpoint must change only with progress.
   *
   * The `reason` in the task's report counts these stops. From the second one on, the task is
   * requeued with a delay of a second.
   *
   * @defaultValue 3
   */
  readonly maxCrashes?: number
  /**
   * The time limit of each attempt in milliseconds. An attempt that exceeds it fails. The time to
   * fetch the task's files does not count.
   *
   * @defaultValue Infinity
   */
  readonly timeout?: number
  /**
   * The task's deadline, in milliseconds after it was added. If it has not ended by then, it fails
   * with `Expired`, even while it is running. {@link TaskHandle.retry} removes the deadline.
   *
   * @defaultValue Infinity
   */
  readonly expires?: number
  /** Labels that the worker must have, with the same values. */
  readonly requires?: Labels
  /**
   * Tasks with the same affinity go to the same worker, as long as that worker has a free slot. 1
   * to 128 characters.
   */
  readonly affinity?: string
  /**
   * The task's group. Groups are served in turns, and can have their own limits: see
   * `queue.configure`. Any well-formed string of 1 to 255 characters.
   *
   * Reports and `config` have the name as you have passed it. `configure` also accepts its stored
   * form, but refuses both forms of one name in the same call.
   */
  readonly group?: string
  /**
   * The task's dependencies: tasks and jobs, or their ids, that must have ended before its first
   * attempt. `add` rejects with `NoNode` if one does not exist, with `BadArguments` for a cycle,
   * and with `TooLarge` for more than about 10,000. A job of any size counts as one.
   *
   * It may name the `id` of this keeper's earlier `add`, `addAll` or `map` call that you have not
   * awaited. The handle of a job that `map` has resumed makes `add` wait until all its inputs are
   * stored and compared. To wait without a time limit, await `job.added` first. To accept the
   * stored job whatever its inputs, pass `job.id`.
   */
  readonly after?: readonly (string | { readonly id: string })[]
  /**
   * What happens if a dependency in `after` fails or is cancelled: this task fails too (`'fail'`),
   * or runs anyway (`'run'`).
   *
   * @defaultValue `'fail'`
   */
  readonly onDepFail?: OnDepFail
  /**
   * What happens if a task with this `id` exists: `add` returns the handle of that task (`'join'`),
   * or rejects with `NodeExists` (`'reject'`). `add` always rejects if that task has another name,
   * input, `requires` or `after`, or if one of its dependencies has been replaced since.
   *
   * A dependency that was only deleted is no difference. A task that was added without an `id`, or
   * by release 0.9 or older, accepts any input. With `dedup`, `'reject'` needs an `id`.
   *
   * The error's `path` says where the call differs. All other options stay those of the first call.
   * `addAll` treats each entry like that, and still adds the others.
   *
   * Of overlapping calls, by key or by `id`, the first to be stored adds the task. That may be a
   * later call if the earlier one has files or a large input. To keep such calls in order, await
   * each before the next, or use an ordered group.
   *
   * @defaultValue `'join'`
   */
  readonly onDuplicate?: 'join' | 'reject'
  /** Deduplicates the task against an unfinished task with the same key. */
  readonly dedup?: DedupOptions
  /**
   * Aborts the call: `add` rejects with `Aborted`, and nothing is added. It has no effect once the
   * input's files are stored and the task is being written. To stop a task that was added, use
   * {@link TaskHandle.cancel}.
   */
  readonly signal?: AbortSignal
  /** Reports the progress of storing the input's files, in bytes. */
  readonly onProgress?: (progress: FileProgress) => void
  /**
   * Whether `add`, a job's `added` and `result()` wait until a second browser has the files. With
   * false, none of them waits, and neither does the task's start. The copies are still made in the
   * background, and until then the files are lost if their only browser is.
   *
   * With true, a task can still start before its second copy exists, unless it has `id`, `dedup`,
   * `after` or `signal`, or is in an ordered group. If it is done first, `add` waits for the copy
   * of its result instead. A task whose handler has used `alsoCommit` always completes after the
   * copy of its result, because it cannot run again.
   *
   * These copies are sent at the lowest priority, and a job's progress and loop never wait for
   * them. Tabs of one browser share their store, and so count as one copy.
   *
   * @defaultValue true
   */
  readonly waitForCopy?: boolean
}

/** Deduplication options. A new task is a duplicate if another task with its key has not ended. */
export interface DedupOptions {
  /**
   * The deduplication key: any well-formed string of 1 to 255 characters. It is stored like an
   * {@link AddOptions.id | id}, and errors name the stored form.
   */
  readonly key: string
  /**
   * What happens to a duplicate:
   *
   * - `join`: it is not added, and `add` returns the handle of the existing task.
   * - `reject`: `add` rejects with `NodeExists`.
   * - `replace`: it replaces the existing task, which is cancelled even if it is running.
   * - `debounce`: it replaces the existing task, but waits for a running attempt to finish. So
   *   only the last task of a burst runs, at least `delay` milliseconds after it was added, and
   *   after any older handler. Requires `delay`.
   * - `rerun`: it runs after the task that is running now, and replaces any task that is already
   *   waiting to do so. Cannot be combined with `after`.
   *
   * With `replace` and `debounce`, no attempt of an earlier task with the key starts once the new
   * task has been added. No call replaces the task of the keeper's later call with the same mode.
   * If it is stored after that one, its own task is cancelled instead, unless `throttle` lets it
   * join.
   *
   * With `rerun`, that happens only while the later task still waits for its delay or for another
   * task. Otherwise both run, the earlier one last. Between keepers or modes, and after a call that
   * has rejected with `SessionExpired`, the task that is stored last wins.
   *
   * `debounce` counts from when a task is stored, and replacing a task takes a few round trips. If
   * that exceeds `delay`, earlier tasks of a burst run too, before the last one. On a slow link,
   * choose a longer `delay`, or also debounce the calls in your page.
   *
   * With `replace`, the two handlers may overlap, so the older one should obey its `signal`. In any
   * mode, a handler that has timed out or lost its session may still run: fence off its effects
   * with `context.token.zxid`. In a rare race, `debounce` and `rerun` cancel a task that has just
   * started; the new task is still added.
   *
   * @defaultValue `'join'`
   */
  readonly mode?: 'join' | 'reject' | 'replace' | 'debounce' | 'rerun'
  /**
   * Keeps the key taken for this many milliseconds after a task was added, even if that task has
   * ended. For a duplicate of an ended task, every mode except `reject` behaves like `join`. The
   * longest finite time is a year. With `Infinity`, the key is taken until the task is deleted.
   *
   * Pass the same value with every task that has this key. The new task's value decides whether it
   * is a duplicate. The earlier task's value decides how long the queue retains the earlier task.
   *
   * @defaultValue 0
   */
  readonly throttle?: number
}

/** One task for {@link TaskQueue.addAll}: the arguments of `add`, as an object. */
export type TaskItem<M extends TaskMap<M>> = {
  readonly [K in keyof M & string]: {
    /** The name of the task's handler. */
    readonly name: K
    /** The value that the handler receives. */
    readonly input: M[K]['in']
    /** The same options as for `add`. */
    readonly options?: AddOptions
  }
}[keyof M & string]

/**
 * The state of a task:
 *
 * - `waiting`: it waits for a worker, or is held back by a limit.
 * - `delayed`: it waits for its start time, or for the backoff before a retry.
 * - `blocked`: it waits for other tasks.
 * - `running`: a worker is running it.
 * - `done`, `failed`, `cancelled`: it has ended.
 */
export type TaskState = 'waiting' | 'delayed' | 'blocked' | 'running' | 'done' | 'failed' | 'cancelled'

/**
 * Why a task is in its state. A code keeps its meaning, but later releases may add codes.
 *
 * | State | Code | Meaning |
 * | --- | --- | --- |
 * | `waiting` | `no-dispatcher` | No leader is in charge of the queue yet |
 * | | `queue-paused`, `timed-pause` | `queue.pause` was called without, or with, `for`. The tasks of a paused job also have `queue-paused` |
 * | | `group-stopped` | An earlier task of its group has failed, with `stopOnFailure` |
 * | | `group-order` | It is behind another task of its ordered group |
 * | | `group-held` | Its group has a concurrency of 0 |
 * | | `no-worker` | No worker has its handler and labels, and can read its input |
 * | | `worker-outdated` | Never reported, because all workers run the same version |
 * | | `worker-unfit` | Its workers have returned it, because they cannot run it |
 * | | `worker-offline`, `worker-paused`, `worker-hidden` | No suitable worker takes tasks. The first cause that any of them has is reported |
 * | | `worker-unavailable` | The same, for another cause, such as closing |
 * | | `no-slot`, `slot-or-limit` | It waits for a free slot; or possibly for a configured limit |
 * | `waiting`, `delayed` | `input-unavailable` | No open browser has its files, or there is no space for them |
 * | `delayed` | `start-time`, `backoff`, `retry-after` | It waits for `delay` or `runAt`; for its next attempt; or as `RetryAfter` has asked |
 * | `blocked` | `dependency` | A task or job in `after` has not ended |
 * | | `dependency-failed`, `replaced` | It is about to fail; or to be cancelled for a newer duplicate |
 * | `done` | `result-unavailable` | No open browser has a file of its result |
 * | any other | `running`, `done`, `failed`, `cancelled` | The state itself |
 */
export type TaskReasonCode =
  | 'no-dispatcher'
  | 'queue-paused'
  | 'timed-pause'
  | 'group-stopped'
  | 'group-order'
  | 'group-held'
  | 'no-worker'
  | 'worker-outdated'
  | 'worker-unfit'
  | 'worker-offline'
  | 'worker-paused'
  | 'worker-hidden'
  | 'worker-unavailable'
  | 'no-slot'
  | 'slot-or-limit'
  | 'input-unavailable'
  | 'start-time'
  | 'backoff'
  | 'retry-after'
  | 'dependency'
  | 'dependency-failed'
  | 'replaced'
  | 'result-unavailable'
  | 'running'
  | 'done'
  | 'failed'
  | 'cancelled'

/** A snapshot of a task: its state, the reason for that state, its progress and its failures. */
export interface TaskReport {
  /** The task's stored id: see {@link AddOptions.id}. */
  readonly id: string
  /** The task's name, which selects its handler. */
  readonly name: string
  /** The task's group, or null if it has none. */
  readonly group: string | null
  /** The option {@link AddOptions.meta}. Undefined if the task has none, as for a job's items. */
  readonly meta: unknown
  /**
   * When the task was stored, in milliseconds since 1970 by the leader's clock. To sort tasks, use
   * `order: 'added'`, which depends on no clock.
   */
  readonly addedAt: number
  /** The task's state. */
  readonly state: TaskState
  /**
   * A human-readable explanation of the state. It is never empty while the task has not ended. If
   * the task is done, but a file of its result is not stored in any open browser, the text reports
   * this and names the device that has the file.
   */
  readonly reason: string
  /** A stable code for `reason`, whose wording may change. Use it to show your own text. */
  readonly reasonCode: TaskReasonCode
  /**
   * The number of the running or next attempt, from 0. Once the task is done, the number of the
   * attempt that completed it.
   */
  readonly attempt: number
  /**
   * The id of the worker that is running the task, or that ended its last attempt with a result or
   * an error. Otherwise null.
   */
  readonly worker: string | null
  /** How many attempts have failed since the task was added or manually retried. */
  readonly fails: number
  /** How many workers were lost while running the task, since it was added or manually retried. */
  readonly crashes: number
  /** The latest value that the handler passed to `context.progress`, or undefined. */
  readonly progress: unknown
  /** The latest 50 lines that the handler has logged. */
  readonly log: readonly string[]
  /**
   * Why the last attempt failed, or why the task ended without a result. If the task is waiting
   * because of its files, this names the missing file or the lack of disk space. Otherwise null.
   */
  readonly failure: TaskFailure | null
  /** The labels of `worker` while that worker is open. Otherwise null. */
  readonly workerLabels: Labels | null
  /**
   * How many browsers store the input's files; with several files, the smallest such number. If it
   * is 1, a file would be lost with that browser, and a second copy is made as soon as another
   * browser is online. Null if the task has no files, or has ended.
   */
  readonly copies: number | null
}

/** The options of {@link TaskHandle.result} and {@link TaskHandle.input}. */
export interface ResultOptions extends WaitOptions {
  /** Reports the progress of fetching the value's files, in bytes. */
  readonly onProgress?: ((progress: FileProgress) => void) | undefined
}

/**
 * A reference to a task. `add` returns one, and any page that knows the id can get one from
 * {@link TaskQueue.handle}.
 *
 * All methods reject with a {@link KeeperError} `NoNode` if the task does not exist, or ended so
 * long ago that the queue has deleted it.
 */
export interface TaskHandle<Out, In = unknown> {
  /** The task's id, in the form in which it was passed to `add` or `handle`. */
  readonly id: string
  /**
   * The name of the task's znode. The handles of a batch always have it.
   *
   * @internal
   */
  readonly storedId?: string
  /**
   * Waits until the task has ended and the files of its result have arrived, and resolves with the
   * value that the handler returned. If the session is lost, for example because the page has
   * slept, the wait continues in the next session.
   *
   * A file of more than 64 MiB can only be read while the queue retains the task.
   *
   * If it has waited for ten seconds because no worker has the task's name, the page logs one
   * warning, with a similar name if a worker has one. So do a job's `result` and loops.
   *
   * @throws `TaskFailedError` if the task has failed permanently.
   * @throws `TaskCancelledError` if the task was cancelled.
   * @throws `KeeperError` with `GroupStopped` if the task waits behind a failed task of an ordered
   * group, also through `after`. It stays in the queue: retry or delete that task, and wait again.
   * @throws `KeeperError` with `Timeout` or `Aborted` as the options demand, and `SessionExpired`
   * or `Closed` if no new session follows. These end only the wait, not the task.
   * @throws `KeeperError` with `NoNode` if the task does not exist, or was deleted.
   * @throws `KeeperError` with `QuotaExceeded`, `StorageFailed` or `Unsupported` if this page
   * cannot store the result's files.
   *
   * @example
   * ```ts
   * const queue = keeper.queue('math')
   * await queue.worker({ square: (n) => n * n })
   * const task = await queue.add('square', 7)
   * console.log(await task.result({ timeout: 60_000 })) // 49
   * ```
   */
  result(options?: ResultOptions): Promise<Out>
  /**
   * Resolves with the input of a task that has not succeeded, once its files are in this browser.
   * It is the value that was sent: no schema is applied.
   *
   * @throws `KeeperError` with `NoNode` if the task does not exist or its input is gone, because it
   * is done or a newer duplicate has replaced it.
   * @throws `KeeperError` with `BadArguments` for a job, or a batch of its items.
   * @throws `KeeperError` with `Timeout` or `Aborted` as the options demand, and with the storage
   * errors of {@link TaskHandle.result}.
   */
  input(options?: ResultOptions): Promise<In>
  /** Resolves with the task's current state. */
  state(): Promise<TaskState>
  /**
   * Resolves with the task's state and the reason for it, and with its progress, log and failures.
   *
   * In an ordered group, the page reads the whole queue once for this, and then only its changes.
   * It keeps a summary of each task until five seconds after the last call or watch.
   *
   * @example
   * ```ts
   * const task = await keeper.queue('mail').add('send', 'hello')
   * const { state, reason } = await task.report()
   * console.log(`${state}: ${reason}`)
   * ```
   */
  report(): Promise<TaskReport>
  /**
   * Yields a report now, and another whenever the handler reports something or an attempt ends,
   * until the task has ended. The start of an attempt yields no report. A slow reader gets the
   * latest report, and skips those in between.
   *
   * @throws `KeeperError` with `Aborted` if the signal aborts, `NoNode` if the task does not
   * exist, and `SessionExpired` or `Closed` if no new session follows.
   */
  events(options?: { readonly signal?: AbortSignal }): AsyncGenerator<TaskReport, void, undefined>
  /**
   * Puts a failed or cancelled task back into the queue, with its full number of retries. A task
   * that is done can be retried too, if a file of its result is not stored in any open browser and
   * the task still has its input. The `reason` in its report then suggests a retry.
   *
   * The task waits for those of its dependencies (`after`) that have not ended. If one has failed
   * or was cancelled, even if it has been deleted since, the task fails again with
   * `DependencyFailed`, unless it has `onDepFail: 'run'`.
   *
   * A dependency that has succeeded still counts after it is deleted. A deleted job counts only if
   * this task has started before.
   *
   * @returns False if the task is in none of these states, or if it was cancelled and its input is
   * gone. The input is gone if a newer task with its deduplication key replaced it, or if a release
   * before 0.3 cancelled it.
   * @throws `KeeperError` with `NodeExists` while another unfinished task has its deduplication
   * key. In a group with `stopOnFailure`, a newer task with that key counts even after its end.
   */
  retry(): Promise<boolean>
  /**
   * Skips the rest of a task's delay: its `delay` or `runAt`, or the backoff before a retry.
   *
   * @returns False if the task has ended, or has no delay.
   */
  runNow(): Promise<boolean>
  /**
   * Resolves with a human-readable text of up to 2000 characters. It shows the result if the task
   * is done, and otherwise the input. Files are shown by name, and are not fetched.
   */
  preview(): Promise<string>
  /**
   * Cancels the task immediately. If it is running, the handler's signal aborts, and that run can
   * no longer complete the task.
   *
   * @param reason - Becomes the `reason` of the {@link TaskCancelledError}.
   * @returns `'already-finished'` if the task had ended before.
   *
   * @example
   * ```ts
   * const task = await keeper.queue('mail').add('send', 'hello', { delay: 60_000 })
   * console.log(await task.cancel('no longer needed')) // 'cancelled'
   * ```
   */
  cancel(reason?: string): Promise<'cancelled' | 'already-finished'>
  /**
   * Cancels the task if it is unfinished, waits until its worker has given it up, and removes it.
   * Its id and its deduplication key are then free, and the files that nothing else uses are
   * deleted in the background. This reads all tasks of the queue; concurrent calls share that read.
   *
   * The task's handler should not await a call for its own id meanwhile: both wait until the worker
   * abandons the run, normally after a minute.
   *
   * @returns False if the task did not exist.
   * @throws `KeeperError` with `NotEmpty` if an unfinished task depends on it, and `BadArguments`
   * if it is a part of a job. Nothing has changed then.
   * @throws `KeeperError` with `Timeout` or `Aborted` as the options demand. The task may then be
   * cancelled.
   */
  delete(options?: WaitOptions): Promise<boolean>
}

/** The options of {@link TaskContext.setup}. */
export interface SetupOptions {
  /** Tells several values of one handler apart. */
  readonly key?: string
  /**
   * The time limit for loading, in milliseconds: 1 to 2,147,483,647 (about 25 days), which
   * `Infinity` also sets.
   *
   * @defaultValue 300000
   */
  readonly timeout?: number
}

/**
 * What {@link TaskContext.after} has in place of a job's array if the job did not succeed, and the
 * task has `onDepFail: 'run'`. It is the job's error, with the results of the items that are done.
 * Tell it from the array with `Array.isArray`: in a Web Worker or child process, it is a plain Error.
 */
export interface PartialResults<Out = unknown> extends Error {
  /**
   * The results in the order of the job's inputs, with undefined for each item that has none. It is
   * empty if the job was deleted.
   */
  readonly results: readonly (Out | undefined)[]
}

/** The second argument of a handler: information about the run, and ways to report on it. */
export interface TaskContext<Shared = SharedOf<TaskType>> {
  /**
   * The task's stored id: see {@link AddOptions.id}. It is the same for all attempts, so other
   * systems can use it as an idempotency key. A handler in a guest (a page that was invited only to
   * run tasks) gets a non-cryptographic hash of it instead, which is the same in every run at every
   * guest.
   */
  readonly id: string
  /** The number of this attempt, from 0. */
  readonly attempt: number
  /**
   * A copy of the option {@link AddOptions.meta}. It is undefined at a guest, because it may be
   * private, and for an item of a job, which has `shared` instead.
   */
  readonly meta: unknown
  /**
   * The id of the worker that is running the task: the same as `TaskWorker.id`, and as `worker` in
   * the task's report. At a guest it is always `'guest'`.
   */
  readonly worker: string
  /**
   * Aborts with a {@link RunEndedError} once this run can no longer complete the task.
   *
   * It also aborts when the run has ended. A handler in the page that ignores it keeps its slot for
   * a minute, and the console names its task.
   */
  readonly signal: AbortSignal
  /**
   * A fencing token for systems outside the ensemble. `token.zxid` grows with each attempt of this
   * task, so they can refuse requests from an older attempt.
   */
  readonly token: FencingToken
  /**
   * Returns an operation to add to a `multi` of your own while the task runs. It makes the `multi`
   * fail with `NoNode` once this run has lost the task.
   */
  guard(): Op
  /** For an item of a job, the position of its input, from 0; otherwise undefined. */
  readonly index: number | undefined
  /**
   * For an item of a job, the job's `shared` value; otherwise undefined. All items in one page or
   * Web Worker get the same object, as long as at most four jobs run there.
   */
  readonly shared: Shared
  /**
   * Loads an expensive value, such as a model, and resolves with it. `load` runs once for each job
   * and handler in a page's worker, a Web Worker or a guest, and later items get the same value.
   * Outside a job, the value lasts as long as the worker. The wait does not count towards the
   * task's `timeout`, but it does count towards that of a guest's link.
   *
   * A worker keeps the values of four jobs. If more have ready tasks, it prefers those that it has
   * loaded to others of the same priority. So that no job starves, it switches after 5 s, and then
   * at intervals that double, up to two minutes.
   *
   * @param load - Creates the value. If it throws, `setup` rejects. If the handler passes that
   * error on, the task returns to the queue without using a retry, and the worker loads again after
   * a backoff. Attempts fail only once the load has failed for 30 s at every worker, or with
   * `NonRetryable`. A device that has completed no item of a job fails none once another device has
   * completed one. Outside a job, a task fails only with the error of its own `load`.
   * @param release - Frees the value when the job has ended or four newer jobs have displaced it,
   * but never while a handler uses it. A terminated Web Worker or child process does not call it.
   * @throws `KeeperError` with `Timeout` if `load` takes longer than `options.timeout`.
   * @throws `KeeperError` with `BadArguments` for a second call without a key in the same run.
   */
  setup<T>(load: () => T | PromiseLike<T>, release?: (value: T) => unknown, options?: SetupOptions): Promise<T>
  /**
   * Resolves with the results of the task's dependencies, in the order of the option `after`. The
   * result of a job is the array of its items' results. With `onDepFail: 'run'`, a dependency
   * without a result is represented by its error. A job's error has the results of the items that
   * are done: see {@link PartialResults}.
   *
   * If a dependency was retried meanwhile, or its result is only on an absent device, the task
   * returns to the queue without using a retry. `signal` then aborts, and the handler starts again
   * when the results are available.
   */
  // biome-ignore lint/suspicious/noExplicitAny: a handler may take them for what the author knows them to be
  after(): Promise<any[]>
  /** The latest value that an earlier attempt passed to `saveCheckpoint`, or undefined. */
  readonly checkpoint: unknown
  /**
   * Saves a value that the next attempt finds in `checkpoint`. Resolves when a quorum has stored
   * it. The value cannot contain files, and a guest discards it. An item of a batch stores it only
   * once it has run for 300 ms, or if it throws: see the option `batches`.
   *
   * @throws `KeeperError` with `TooLarge` if the value takes more than 16 KiB.
   * @throws `RunEndedError` once this run has lost the task.
   */
  saveCheckpoint(state: unknown): Promise<void>
  /**
   * Sets the progress that the task's report shows. It is written with each checkpoint, at the end
   * of the attempt, and otherwise at most once a second. The value cannot contain files. A value of
   * more than 4 KiB is dropped, with a warning in the console.
   */
  progress(value: unknown): void
  /**
   * Adds a line to the log in the task's report. The log keeps the latest 50 lines, each truncated
   * to 300 characters.
   */
  log(line: string): void
  /**
   * Commits these operations in the same transaction as the task's result, so that they take effect
   * exactly once. If they are refused, the attempt fails.
   */
  alsoCommit(ops: readonly Op[]): void
}

/**
 * A function that runs a task, and returns its result. If it throws, the attempt fails. It may be
 * called more than once for a task, but only one run completes the task, so make its side effects
 * idempotent.
 */
export type Handler<In, Out, Shared = SharedOf<TaskType>> = (
  input: In,
  context: TaskContext<Shared>,
) => Out | PromiseLike<Out>

/** The handlers of a worker, by the names of their tasks. */
export type Handlers<M extends TaskMap<M>> = {
  readonly [K in keyof M]?: Handler<M[K]['in'], M[K]['out'], SharedOf<M[K]>>
}

/** The attempt that {@link WorkerOptions.onError} reports, with the fields of its context. */
export interface FailedAttempt extends Pick<TaskContext, 'id' | 'index' | 'attempt' | 'meta'> {
  /** The task's name. */
  readonly name: string
}

/** The options of {@link TaskQueue.worker}. */
export interface WorkerOptions {
  /**
   * How many tasks the worker runs concurrently: 1 to 1024, or `'cores'`.
   *
   * With `'cores'`, the machine's cores are divided evenly among all such workers of this browser
   * and origin that are taking tasks, and each gets at least one slot. Without Web Locks, each
   * worker gets all cores.
   *
   * @defaultValue 1
   */
  readonly slots?: number | 'cores'
  /**
   * Allows speculative execution. If a task runs slowly on a worker with this option, an idle
   * worker with this option may run it too, although nothing has failed. The first result counts,
   * and the other run's signal aborts. Both runs have the same `attempt`, `token` and `guard()`, so
   * the handlers must be idempotent.
   *
   * The second run starts once the first has taken 1.5 times as long as the idle worker would need.
   * There is none for a task with `dedup`, while the queue has limits on concurrency, rate or
   * groups, or at a client of ZooKeeper servers.
   *
   * The second run cannot fail the task or save a checkpoint. If it is at a guest that falls
   * silent, another idle worker can start a further one. An attempt gets at most three speculative
   * runs, besides the extra runs of a silent guest's task.
   *
   * @defaultValue false
   */
  readonly speculative?: boolean
  /**
   * Replaces each Web Worker after this many tasks. This frees WebAssembly memory, which never
   * shrinks. Each item of a job counts as a task. Only for handlers in Web Workers.
   *
   * @defaultValue Infinity
   */
  readonly renewAfter?: number
  /**
   * Milliseconds within which a Web Worker's module must call `serveTasks`. Otherwise loading fails
   * with `WorkerFailed`. Only for handlers in Web Workers.
   *
   * @defaultValue Infinity, with a warning in the console after 10 s
   */
  readonly loadTimeout?: number
  /** The worker's labels, which tasks can ask for with the option `requires`. */
  readonly labels?: Labels
  /**
   * What the worker does while its page is hidden: continue (`'keep'`), take no new tasks
   * (`'pause'`), or also return its running tasks to the queue (`'return'`). A frozen page always
   * returns its tasks.
   *
   * @defaultValue `'keep'`
   */
  readonly whenHidden?: 'keep' | 'pause' | 'return'
  /**
   * Takes no tasks while the browser is offline (`navigator.onLine`). Running tasks continue. If an
   * attempt fails and the browser was offline at any time during it, the task returns to the queue
   * without using a retry or waiting for a backoff. An error that forbids retries still fails it,
   * and `RetryAfter` keeps its delay.
   *
   * A browser can be online and not reach your server, so set `retry` too. Outside a browser, the
   * worker always counts as online.
   *
   * Some VPNs keep the flag false although requests work. To serve such users, leave this option
   * out, and rely on the retries.
   *
   * While the flag is false, the worker reads it again every few seconds, and calls no handler to
   * find out.
   *
   * @defaultValue false
   */
  readonly whileOnline?: boolean
  /**
   * Holds a screen wake lock while the worker has tasks or sends their results, and for 5 s after
   * that, so that a phone does not lock and suspend the page. A hidden page loses the lock, and
   * takes it again when it is shown. If the browser refuses it, the work continues without it,
   * and the next tap tries again.
   *
   * @defaultValue false
   */
  readonly keepAwake?: boolean
  /**
   * Called in this page once for each attempt that fails at this worker, whether or not a retry
   * follows, and before the failure is stored. An attempt fails if its handler throws, exceeds its
   * `timeout`, or returns a result that cannot be stored. It is not called for a task that is
   * cancelled or requeued, as by `RetryAfter`.
   *
   * `error` is what the handler threw. From a Web Worker or child process, it is an Error with the
   * same name, message, stack and cause. The worker does not await this function, and only logs a
   * warning if it throws or rejects.
   *
   * It is not called for a guest's error either, or for what the dispatcher decides:
   * `WorkerCrashed`, `Expired`, `DependencyFailed`, or the timeout of a handler that blocks its
   * page. `queue.deadLetters()` lists the failed tasks.
   *
   * The task's report may still say `running`. If the tab closes or the disk is full at that
   * moment, the attempt may not use up a retry. It is not called for a second, speculative run.
   */
  readonly onError?: (error: unknown, attempt: FailedAttempt) => unknown
  /** Closes the worker immediately when it aborts. Running tasks are returned to the queue. */
  readonly signal?: AbortSignal
}
