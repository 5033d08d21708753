/*
 * What a page does with a queue: it adds tasks, waits for their results, offers to run tasks, and
 * administers the queue.
 *
 * Begin here. `add` makes a record from its options (new-task.ts), and writes it when its turn has
 * come (write-order.ts). Most tasks share a transaction (submitter.ts). One with `after`, `dedup`
 * or `onDuplicate: 'reject'` is written with its conditions (guarded-submit.ts), and one with files
 * after these are stored (file-submitter.ts).
 *
 * task-handle.ts waits for results, and ../jobs has what `map` makes. QueueAdmin has what concerns
 * the queue as a whole. A page loads this code when it first uses a queue; until then lazy-queue.ts
 * takes its calls.
 */
import { KeeperError } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import { checkObject, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { pinSession } from '../../recipes/across-sessions.ts'
import { checkCallback, checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { nonce } from '../../recipes/context.ts'
import { COLLECT_AFTER } from '../dispatcher/state.ts'
import { listGuests } from '../guests/guest-links.ts'
import { GuestService } from '../guests/guest-service.ts'
import type { GuestInfo, ServeGuestsOptions } from '../guests/guest-types.ts'
import { StoredJob } from '../jobs/job.ts'
import type { Job, MapOptions } from '../jobs/job-types.ts'
import { startJob } from '../jobs/start-job.ts'
import { checkInteger, checkLabels, checkTaskName, checkWord, type Labels } from '../names.ts'
import type { QueueContext } from '../queue-context.ts'
import { QueuePaths } from '../queue-paths.ts'
import { nonceOfCall } from '../records/call-order.ts'
import { offerFilesLabel, requireFilesLabel, requireRevisionLabel } from '../records/capabilities.ts'
import { limitsOf } from '../records/queue-config.ts'
import type { MissedTimes, OverlapRule, ScheduleTimes } from '../records/schedule.ts'
import type { TaskRecord } from '../records/task-record.ts'
import { SLOTS_MAX } from '../records/worker-record.ts'
import type { AddOptions, Handler, Handlers, TaskHandle, TaskItem, TaskMap, WorkerOptions } from '../task-types.ts'
import { type OutgoingValue, toOutgoing, type ValueLimit } from '../values/outgoing.ts'
import { NO_VALUE } from '../values/value.ts'
import type { GuestPlan } from '../worker/attempt.ts'
import { machineCores } from '../worker/core-share.ts'
import { handlersOf } from '../worker/handlers.ts'
import type { HandlerModule } from '../worker/pool-worker.ts'
import { openedUnlessAborted, TaskWorker } from '../worker/task-worker.ts'
import { WorkerPool } from '../worker/worker-pool.ts'
import { type Batch, batchOf, dependenciesOf, sortByDependencies } from './batch.ts'
import { QueueCapacity } from './capacity.ts'
import { copyOptions, copyTask } from './copy-options.ts'
import { checkDedup } from './deduplication.ts'
import { FileSubmitter } from './file-submitter.ts'
import { GroupOrder } from './group-order.ts'
import { submitGuarded } from './guarded-submit.ts'
import { checkAddOptions, checkTemplateOptions, idOf, newRecord, SCHEDULED_TASK } from './new-task.ts'
import { QueueAdmin } from './queue-admin.ts'
import { checkQueueOptions, type Schemas } from './queue-options.ts'
import { putSchedule } from './schedules.ts'
import { checkInput, checkOutput, type TaskSchemas, withSchemas } from './schemas.ts'
import { Submitter } from './submitter.ts'
import { QueuedTask } from './task-handle.ts'
import { WriteOrder } from './write-order.ts'

export interface TaskQueueOptions<M extends TaskMap<M>> {
  /** The names of the tasks that this page may add. Default: any. */
  readonly names?: readonly string[]
  /**
   * How many bytes an input or output may take, without its files: 1 to 262 144. A larger one is
   * refused with TooLarge. By default, one of more than 32 768 bytes travels as a file, up to 64
   * MiB.
   */
  readonly valueBytesMax?: number
  /** Schemas by which this page checks inputs and outputs. Default: none. */
  readonly schemas?: TaskSchemas<M>
}

const WHY_NO_FILES = 'is sent as a file, which goes with one task. Have the task fetch it, or pass an address'

const WORKER: WrongNames<WorkerOptions> = {
  ...SIGNAL,
  slots: 'concurrency parallel',
  labels: 'tags requires',
  whenHidden: 'hidden onHidden',
  speculative: 'speculate speculation backups hedge',
  renewAfter: 'maxTasks maxTasksPerChild recycle',
  loadTimeout: 'startTimeout timeout',
}

const GUESTS: WrongNames<ServeGuestsOptions> = { ...SIGNAL, check: 'validate verify', resultBytesMax: 'maxBytes' }

/**
 * A queue of tasks, shared by all pages of the ensemble. `M` says what each task takes and returns.
 * A task that was added is never lost: it ends `done`, `failed` or `cancelled`. It may run more
 * than once, and completes once.
 */
export class TaskQueue<M extends TaskMap<M>> extends QueueAdmin implements AsyncDisposable {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #names: ReadonlySet<string> | null
  readonly #valueLimit: ValueLimit
  readonly #schemas: Schemas
  readonly #submitter: Submitter
  readonly #fileSubmitter: FileSubmitter
  readonly #capacity: QueueCapacity
  readonly #groups = new GroupOrder()
  readonly #turns = new WriteOrder(() => this.#submitter.flush())
  readonly #workers = new Set<TaskWorker>()
  readonly #guestServices = new Set<GuestService>()
  readonly #series: string
  #count = 0
  /** How many tasks and schedules were added. */
  #calls = 0
  #closed = false

  /**
   * Throws BadArguments, which names what is wrong. Writes nothing: the first call that must write
   * creates the queue.
   * @internal
   */
  constructor(context: QueueContext, name: string, options: TaskQueueOptions<M> = {}) {
    const paths = new QueuePaths(checkWord('name', name))
    super(context, paths)
    this.#context = context
    this.#paths = paths
    this.#capacity = new QueueCapacity(context, paths)
    const checked = checkQueueOptions(options)
    this.#names = checked.names
    this.#valueLimit = context.files === undefined ? { ...checked.valueLimit, spills: false } : checked.valueLimit
    this.#schemas = checked.schemas
    this.#submitter = new Submitter(context, this.#paths)
    this.#fileSubmitter = new FileSubmitter(context, this.#paths)
    this.#series = nonce(context.random)
  }

  /**
   * Adds a task. Resolves when a quorum has it, and enough browsers store its files. If a task with
   * the same `id` exists, nothing is added, and this returns its handle.
   *
   * Rejects with BadArguments or TooLarge, which name the argument; with NodeExists if the id or
   * the deduplication key belongs to a task of another name, or if a duplicate is to be refused;
   * with NoNode if a task of `after` does not exist; with QueueFullError, QuotaExceeded or Aborted;
   * with StorageFailed or Unsupported if the files cannot be stored. Nothing is added then. After
   * SessionExpired the task may have been added: if it has an `id`, the call can safely be
   * repeated.
   */
  async add<K extends keyof M & string>(
    name: K,
    input: M[K]['in'],
    options: AddOptions = {},
  ): Promise<TaskHandle<M[K]['out']>> {
    this.#checkOpen()
    const { record, value } = this.#draft(name, input, checkAddOptions(options), this.#valueLimit)
    const id = options.id === undefined ? this.#nextId() : checkWord('id', options.id)
    const joinsSameId = checkOnDuplicate(options.onDuplicate) === 'join'
    const dedup = options.dedup === undefined ? null : checkDedup(options)
    if (record.after.includes(id)) {
      throw new KeeperError('BadArguments', `${id} would wait for itself: a cycle`, { path: 'after' })
    }
    // What is read after this was copied by now, because the caller may change its objects.
    const { signal, id: givenId, onProgress } = options
    const isGuarded = record.after.length > 0 || dedup !== null || !joinsSameId
    const place = this.#groups.enter(record.group, value.files.length > 0)
    // Files may take minutes, so later calls of other groups do not wait for them.
    const turn = value.files.length > 0 ? null : this.#turns.take(!isGuarded)
    try {
      // The first call creates the queue.
      const admitted = checkInput(this.#schemas, name, input, value).then(() => this.#capacity.admitTask(givenId))
      await unlessAborted(admitted, signal)
      const task = { id, record: this.#keptForRepeats(record), dedup, joinsSameId }
      const isOrdered = place !== null && limitsOf(this.#capacity.config, record.group).ordered === true
      const after = isOrdered ? place.after : undefined
      if (turn === null) {
        const hasConditions = isGuarded || givenId !== undefined
        // A task that starts early cannot be taken back without a trace.
        const mayStartEarly = !hasConditions && !isOrdered && signal === undefined
        const terms = { signal, onProgress, hasConditions, mayStartEarly, after }
        return this.handle(name, await this.#fileSubmitter.submit(task, value, terms))
      }
      if (after !== undefined) {
        turn.end()
        await unlessAborted(after, signal)
        return this.handle(name, await submitGuarded(this.#context, this.#paths, task, { signal }))
      }
      if (isGuarded) return this.handle(name, await submitGuarded(this.#context, this.#paths, task, { turn, signal }))
      await turn.write(() => this.#submitter.submit(id, task.record), signal)
      return this.handle(name, id)
    } finally {
      turn?.end()
      place?.leave()
    }
  }

  /**
   * If a reply is lost, a ZooKeeper server does not repeat it. Then this page writes the task
   * again, as long as its session is alive. If the first write was applied, the task must still be
   * there then, or it would run twice. The stored field `throttle` keeps an ended task for longer.
   */
  #keptForRepeats(record: TaskRecord): TaskRecord {
    const { client, isOnZooKeeper = false } = this.#context
    if (!isOnZooKeeper || client.sessionTimeout <= COLLECT_AFTER) return record
    return { ...record, throttle: Math.max(record.throttle, client.sessionTimeout + COLLECT_AFTER) }
  }

  /**
   * Checks name, input and options. The record has no value yet if the input has files, which must
   * be stored first.
   */
  #draft(
    name: string,
    input: unknown,
    options: AddOptions,
    limit: ValueLimit,
  ): { readonly record: TaskRecord; readonly value: OutgoingValue } {
    this.#checkName(name)
    const value = toOutgoing('input', input, limit)
    const hasFiles = value.files.length > 0
    const callNonce = nonceOfCall(this.#series, this.#calls++)
    const record = newRecord(name, hasFiles ? NO_VALUE : value.value(), callNonce, options)
    const requires = hasFiles ? requireFilesLabel(record.requires) : record.requires
    const isNew = value.isSpilled || options.after?.some((one) => one instanceof StoredJob) === true
    return {
      record: hasFiles || isNew ? { ...record, requires: isNew ? requireRevisionLabel(requires) : requires } : record,
      value,
    }
  }

  #checkName(name: string): void {
    checkTaskName('name', name)
    if (this.#names !== null && !this.#names.has(name)) {
      throw new KeeperError('BadArguments', `this queue has no task ${name}`, { path: 'name' })
    }
  }

  /**
   * Starts a job that runs the task `name` for each input. Resolves when the job and its `shared`
   * are stored. The inputs are then read with backpressure, and `job.added` resolves when all are
   * stored. Short items share tasks. Rejects as `add` does, and with NodeExists if the id belongs
   * to a task, or to a job of another name.
   *
   * @example
   * const job = await queue.map('convert', files, { id: 'holiday', shared: { quality: 80 } })
   * for await (const { index, value } of job) show(index, value)
   */
  async map<K extends keyof M & string>(
    name: K,
    inputs: Iterable<M[K]['in']> | AsyncIterable<M[K]['in']>,
    options: MapOptions = {},
  ): Promise<Job<M[K]['out']>> {
    this.#checkOpen()
    this.#checkName(name)
    const parts = {
      context: pinSession(this.#context),
      lasting: this.#context,
      paths: this.#paths,
      capacity: this.#capacity,
      fileSubmitter: this.#fileSubmitter,
      schemas: this.#schemas,
      valueLimit: this.#valueLimit,
    }
    return startJob(parts, name, inputs, options)
  }

  /** The job with this id, whichever page has started it. Null: there is none. */
  async job<Out = M[keyof M & string]['out']>(id: string): Promise<Job<Out> | null> {
    return StoredJob.find(this.#context, this.#paths, checkWord('id', id))
  }

  /** All jobs that have an item, by their ids. It reads the ids of all tasks. */
  jobs(): Promise<Job<unknown>[]> {
    return StoredJob.all(this.#context, this.#paths)
  }

  /**
   * Adds many tasks in few transactions, and returns the list of their handles, which also has a
   * result and a progress of its own. Tasks may wait for one another by `id` and `after`; a cycle
   * is refused (BadArguments) before anything is added. Rejects with the first refusal; the other
   * tasks may have been added.
   */
  async addAll(items: readonly TaskItem<M>[]): Promise<Batch<M[keyof M & string]['out']>> {
    const dependencies = dependenciesOf(items)
    // Those that wait for others are added later.
    const tasks = items.map((item, i) => ((dependencies[i] ?? []).length === 0 ? item : copyTask(item)))
    const added: Promise<TaskHandle<M[keyof M & string]['out']>>[] = []
    const begin = (i: number): Promise<TaskHandle<M[keyof M & string]['out']>> => {
      const { name, input, options } = tasks[i] as TaskItem<M>
      const first = dependencies[i] ?? []
      if (first.length === 0) return this.add(name, input, options)
      return Promise.all(first.map((one) => added[one])).then((handles) => {
        // A task that has joined another one by its deduplication key has the id of that one.
        const joinedIds = new Map(first.map((one, at) => [tasks[one]?.options?.id, handles[at]?.id]))
        const after = options?.after?.map((one) => joinedIds.get(idOf(one)) ?? one)
        return this.add(name, input, { ...options, ...(after === undefined ? {} : { after }) })
      })
    }
    for (const i of sortByDependencies(items, dependencies)) {
      const adding = begin(i)
      // The caller gets the first error from Promise.all. The others must not be unhandled
      // rejections.
      adding.catch(() => {})
      added[i] = adding
    }
    return batchOf(this.#context, this.#paths, await Promise.all(added))
  }

  /**
   * Adds a task at each of these times from now on, as long as any page is open or a gateway is a
   * member. Each time adds one task, with the id `<id>@<time>`, where the time is in milliseconds
   * since 1970. Times go by the dispatcher's clock. A schedule with the same id is replaced: with
   * the same `times` it continues with its next one, with others it begins now. While the queue is
   * paused, or `maxPending` tasks wait, no task is added; `missed` says what happens to these
   * times. `overlap: 'skip'` skips a time while the task of an earlier one has not ended. Rejects
   * with BadArguments or TooLarge, which name what is wrong.
   */
  async schedule<K extends keyof M & string>(
    id: string,
    times: ScheduleTimes,
    task: {
      readonly name: K
      readonly input: M[K]['in']
      readonly options?: Omit<AddOptions, 'id' | 'runAt' | 'dedup' | 'after' | 'onDuplicate' | 'signal' | 'onProgress'>
      readonly missed?: MissedTimes
      readonly overlap?: OverlapRule
    },
  ): Promise<void> {
    this.#checkOpen()
    checkOptions(checkObject(task, 'task'), SCHEDULED_TASK)
    const limit = { ...this.#valueLimit, spills: false }
    const { record, value } = this.#draft(task.name, task.input, checkTemplateOptions(task.options), limit)
    const [file] = value.files
    if (file !== undefined) throw refuse('input', `does not go with a schedule: ${file.place} ${WHY_NO_FILES}`)
    const [copiedTimes, { missed, overlap }] = [copyOptions(times), task]
    await checkInput(this.#schemas, task.name, task.input, value)
    const rules = { ...(missed === undefined ? {} : { missed }), ...(overlap === undefined ? {} : { overlap }) }
    await putSchedule(this.#context, this.#paths, id, copiedTimes, rules, record)
  }

  /**
   * The ids of one queue object sort in the order of the calls, so that tasks of one transaction
   * run in that order.
   */
  #nextId(): string {
    return `${this.#series}-${(this.#count++).toString(36).padStart(6, '0')}`
  }

  /**
   * Offers to run the tasks that have a handler: in this page, or in Web Workers of a module that
   * calls `serveTasks`. Each slot then has a Web Worker, which is terminated if a run ignores its
   * signal. Resolves when the dispatcher can give it tasks. Rejects with BadArguments or Aborted,
   * and with WorkerFailed if the module cannot be loaded or does not call `serveTasks`.
   */
  async worker(handlers: Handlers<M> | HandlerModule, options: WorkerOptions = {}): Promise<TaskWorker> {
    this.#checkOpen()
    const { signal } = checkWait(options, WORKER)
    if (signal?.aborted) throw abortError(signal)
    const isModule = handlers instanceof URL || typeof handlers === 'function'
    const limitOf = (option: 'renewAfter' | 'loadTimeout'): number => {
      if (options[option] === undefined) return Number.POSITIVE_INFINITY
      if (!isModule) throw refuse(option, 'is for handlers in Web Workers, and these run in the page')
      return checkInteger(option, options[option], 1, 2 ** 31 - 1)
    }
    const limits = { renewAfter: limitOf('renewAfter'), loadTimeout: limitOf('loadTimeout') }
    if (!isModule) return this.#offer(handlersOf(handlers), options)
    const pool = await WorkerPool.open(handlers, this.#context.clock, signal, limits)
    try {
      const worker = await this.#offer(new Map(pool.names.map((name) => [name, pool.handler(name)])), options, pool)
      const close = (): void => pool.close()
      worker.ended.then(close, close)
      return worker
    } catch (error) {
      pool.close()
      throw error
    }
  }

  /**
   * Serves the guests of this queue's links (see `Keeper.invitation`) while this page is open. For
   * each guest the page holds the lease, sends the input, checks the result and writes it. Several
   * pages may serve one queue. Rejects with BadArguments or Aborted, and with Unsupported without
   * WebRTC or signaling servers.
   *
   * @example
   * await queue.serveGuests({ check: ({ input, result }) => result === 2 * input })
   */
  async serveGuests(options: ServeGuestsOptions = {}): Promise<GuestService> {
    this.#checkOpen()
    const { signal, check = () => true, resultBytesMax = 16 * 1024 * 1024 } = checkWait(options, GUESTS)
    checkCallback(check, 'check')
    checkInteger('resultBytesMax', resultBytesMax, 1, 2 ** 30)
    const context = this.#context
    if (context.guestNetwork === undefined) throw new KeeperError('Unsupported', 'No guest can reach this keeper.')
    const network = await unlessAborted(context.guestNetwork(), signal)
    this.#checkOpen()
    return new Promise((resolve, reject) => {
      const service: GuestService = new GuestService(
        {
          ...{ context, network, resultBytesMax, queue: this.name },
          openWorker: (handlers, terms, guest) => this.#offer(handlers, terms, null, guest),
          check: (made) => checkOutput(this.#schemas, made.name, made.result).then(() => check(made)),
        },
        () => resolve(service),
      )
      const close = (): void => void service.close()
      this.#guestServices.add(service)
      signal?.addEventListener('abort', close)
      void service.ended
        .then(() => reject(signal?.aborted ? abortError(signal) : new KeeperError('Closed')), reject)
        .then(() => {
          this.#guestServices.delete(service)
          signal?.removeEventListener('abort', close)
        })
    })
  }

  /** The guests of all serving pages, with their results so far, as of about the last second. */
  guests(): Promise<readonly GuestInfo[]> {
    return listGuests(this.#context.client, this.name)
  }

  async #offer(
    byName: ReadonlyMap<string, Handler<unknown, unknown>>,
    options: WorkerOptions,
    pool: WorkerPool | null = null,
    guest?: GuestPlan,
  ): Promise<TaskWorker> {
    const { slots = 1, speculative = false, whenHidden = 'keep' } = options
    const sharesCores = slots === 'cores'
    if (typeof slots === 'string' && !sharesCores) throw refuse('slots', "must be a number or 'cores'")
    if (typeof speculative !== 'boolean') throw refuse('speculative', 'must be true or false')
    const record = {
      slots: sharesCores ? machineCores() : checkInteger('slots', slots ?? 1, 1, SLOTS_MAX),
      ...(speculative ? { speculative } : {}),
      labels: this.#labels(options),
      names: [...byName.keys()],
      browser: this.#context.files?.browser,
    }
    if (whenHidden !== 'keep' && whenHidden !== 'pause' && whenHidden !== 'return') {
      throw refuse('whenHidden', 'must be keep, pause or return')
    }
    const handlerOf = (name: string): Handler<unknown, unknown> | null => {
      const handler = byName.get(name)
      return handler === undefined ? null : withSchemas(this.#schemas, name, handler)
    }
    const opening = TaskWorker.open(this.#context, this.#paths, record, {
      handlerOf,
      hasSchema: (name) => this.#schemas.has(name),
      sharesCores,
      valueLimit: this.#valueLimit,
      whenHidden,
      pool,
      guest,
    })
    const worker = await openedUnlessAborted(opening, options.signal)
    this.#workers.add(worker)
    const stop = (): void => {
      worker.close({ timeout: 0 }).catch(remove)
    }
    const remove = (): void => {
      this.#workers.delete(worker)
      options.signal?.removeEventListener('abort', stop)
    }
    worker.ended.then(remove, remove)
    if (options.signal?.aborted) stop()
    else options.signal?.addEventListener('abort', stop, { once: true })
    // If the queue was closed while the worker opened, `close` did not know of it.
    if (this.#closed) {
      stop()
      this.#checkOpen()
    }
    return worker
  }

  #labels(options: WorkerOptions): Labels {
    const labels = checkLabels('labels', options.labels ?? {})
    return this.#context.files === undefined ? labels : offerFilesLabel(labels)
  }

  /**
   * A handle of the task with this id, whether it exists or not. The name only determines the type
   * of the result.
   */
  handle<K extends keyof M & string>(_name: K, id: string): TaskHandle<M[K]['out']> {
    return new QueuedTask(this.#context, this.#paths, checkWord('id', id))
  }

  /**
   * Closes the workers and guest services of this queue object, and resolves when the running tasks have ended. From
   * the call on, `add`, `addAll`, `map`, `schedule` and `worker` reject with Closed. Idempotent.
   */
  async close(): Promise<void> {
    this.#closed = true
    await Promise.all([...this.#guestServices, ...this.#workers].map((one) => one.close()))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #checkOpen(): void {
    if (this.#closed) throw new KeeperError('Closed', `the queue ${this.name} was closed`)
  }
}

function checkOnDuplicate(value: unknown): 'join' | 'reject' {
  if (value === undefined || value === 'join' || value === 'reject') return value ?? 'join'
  throw refuse('onDuplicate', 'must be join or reject')
}
