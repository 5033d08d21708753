import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import { pinSession, untilNextSession } from '../../client/retrying/across-sessions.ts'
import { repeatable } from '../../client/retrying/after-stop.ts'
import { sessionEnd } from '../../client/retrying/retry.ts'
import type { FileRef } from '../../files/api.ts'
import { limitConcurrency, TWO_LARGE_FILES, weightOf } from '../../files/limit-concurrency.ts'
import { useOp } from '../../files/records.ts'
import type { Upload } from '../../files/upload.ts'
import { readTask } from '../../task-model/known-tasks.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import { QueueFacts } from '../../task-model/queue-facts.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { isSuitable } from '../../task-model/records/capabilities.ts'
import { limitsStarts } from '../../task-model/records/queue-config.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { spareCopy } from '../../task-model/values/file-holders.ts'
import { filesOf } from '../../task-model/values/file-part.ts'
import { FileSteps, storeFor, type TransferOptions } from '../../task-model/values/files.ts'
import type { OutgoingValue } from '../../task-model/values/outgoing.ts'
import { SharedFile } from '../../task-model/values/shared-file.ts'
import { StoredTask } from '../task-handle.ts'
import { FilesGone, type GuardedTask, submitGuarded, wouldJoin } from './guarded-submit.ts'
import { untilSafe } from './until-safe.ts'

export interface FileTaskOptions extends TransferOptions {
  /**
   * True if the task may be a duplicate, or has dependencies. This is checked before any upload.
   */
  readonly hasConditions: boolean
  /** True if the task may be written before its files have their second copies. */
  readonly mayStartEarly: boolean
  /** Set by a job, which makes the spare copies after a head start, and does not wait for them. */
  readonly onHeadStart?: (files: readonly FileRef[], prefer: readonly string[]) => void
  /** Replaces the queue's context, so that a job's tasks are only written while it has its lock. */
  readonly context?: QueueContext
  /** The bytes that each file must leave free. */
  readonly headroom?: number
  /** The task is not written before this resolves. */
  readonly after?: Promise<unknown> | undefined
}

/** How long the list of the queue's workers is cached, in milliseconds. */
const READ_EVERY = 500
/** How many times a task's files are stored, if they get deleted before the task is written. */
const ATTEMPTS = 3

/**
 * Adds tasks whose input has files. It stores the files in this browser, and *writes* the task
 * (creates its znode). The task thus has a *head start*: workers fetch its files, and spare copies
 * follow, so that it survives the loss of this browser. A task that must not exist if its call is
 * rejected is written only after its copies.
 *
 * A file's *holders* are the browsers that store it. *Publishing* a file writes the znode that
 * lists them. A task *joins* an existing task if it is a duplicate of it, and is then not added.
 */
export class FileSubmitter {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #limited = limitConcurrency(TWO_LARGE_FILES)
  /** The cached reader of the queue's workers, and when it was created. */
  #facts: { readonly of: QueueFacts; readonly at: number; readonly client: unknown } | null = null

  constructor(context: QueueContext, paths: QueuePaths) {
    this.#context = context
    this.#paths = paths
  }

  /**
   * Resolves when the task is written and safe: see until-safe.ts. The result is the id of the
   * task, or of the existing task that it joined. If the task is never written, its files are
   * removed.
   */
  async submit(task: GuardedTask, input: OutgoingValue, options: FileTaskOptions): Promise<string> {
    const { context = this.#context, signal } = options
    const store = storeFor(context, input.files)
    if (options.hasConditions) {
      const joined = await unlessAborted(
        repeatable(context, () => wouldJoin(context, this.#paths, task)),
        signal,
      )
      if (joined !== null) return joined
    }
    const steps = new FileSteps(input.files, options.onProgress)
    for (let attempt = 1; ;) {
      const session = pinSession(context)
      // Concurrent calls with the same Blob share its upload, which is reference-counted.
      const files = input.files.map(({ content }) => SharedFile.use({ ...session, files: store }, content))
      const adding: Adding = { session, task, input, files, steps, mayBeWritten: false }
      try {
        return await this.#try(adding, options)
      } catch (error) {
        if (error instanceof FilesGone) {
          for (const file of files) file.forget()
          if (attempt++ === ATTEMPTS) throw filesGone()
        } else if (adding.mayBeWritten) throw error
        // The files' reservations end with the session, so they are stored again in the next one.
        else await untilNextSession(context, session, error, signal)
      } finally {
        for (const file of files) file.release()
      }
    }
  }

  /** One attempt: store, write and copy. Throws FilesGone if a file was deleted meanwhile. */
  async #try(adding: Adding, options: FileTaskOptions): Promise<string> {
    const { signal, onHeadStart, after } = options
    const { task, steps } = adding
    const uploads = await eachFile(adding, signal, (file) => file.store(options.headroom))
    // The browsers with a worker for the task are the best places for the copy.
    const prefer = (await this.#workersFor(task.record, signal)).flatMap(({ browser }) => browser ?? [])
    const hasHeadStart =
      (await this.#mayStart(task.record, options)) || !(await this.#copy(adding, uploads, prefer, options))
    if (after !== undefined) await unlessAborted(after, signal)
    const id = await this.#write(adding, uploads, signal)
    if (!hasHeadStart) return id
    const refs = uploads.map(({ ref }) => ref)
    if (onHeadStart !== undefined) onHeadStart(refs, prefer)
    else if (task.record.waitsForCopy) await this.#untilSafe(adding, refs, prefer)
    // If this fails, file maintenance makes the copy.
    else for (const ref of refs) spareCopy(this.#context, ref, { purpose: 'spare input', prefer }).catch(swallow())
    steps.finish()
    return id
  }

  /** True if the task is written before its copy. */
  async #mayStart(record: TaskRecord, { mayStartEarly, signal }: FileTaskOptions): Promise<boolean> {
    if (!record.waitsForCopy) return true
    if (!mayStartEarly) return false
    const { files } = this.#context
    const workers = await this.#workersFor(record, signal)
    if (workers.length === 0 || workers.some(({ browser }) => browser === files?.browser)) return true
    // Only other browsers can run it. If their slots would wait for the fetch, the copy goes ahead.
    const config = await unlessAborted(this.#queueFacts().config(), signal)
    return !limitsStarts({ ...config, paused: false }) && record.maxCrashes !== 0
  }

  /** Copies the task's files, or resolves with false if it may start by the time of its turn. */
  async #copy(
    adding: Adding,
    uploads: readonly Upload[],
    prefer: readonly string[],
    options: FileTaskOptions,
  ): Promise<boolean> {
    const { signal } = options
    const weight = weightOf(uploads.reduce((sum, { ref, holders }) => sum + (holders.length > 1 ? 0 : ref.size), 0))
    const copy = async (): Promise<boolean> => {
      if (await this.#mayStart(adding.task.record, options)) return false
      await eachFile(adding, signal, (file) => file.copy(prefer))
      adding.steps.finish()
      return true
    }
    try {
      return await unlessAborted(this.#limited(copy, weight), signal)
    } catch (error) {
      throw hasCode(error, 'NoNode') ? new FilesGone() : error
    }
  }

  /**
   * Publishes the files and writes the task. Resolves with its id, or that of the task it joined.
   */
  async #write(adding: Adding, uploads: readonly Upload[], signal?: AbortSignal): Promise<string> {
    const { session, task, input, files } = adding
    await unlessAborted(Promise.all(files.map((file) => file.publish())), signal)
    if (signal?.aborted) throw abortError(signal)
    const refs = uploads.map(({ ref }) => ref)
    // Choose the `main` file, whose location decides where the task should run: the largest one. A
    // file that many tasks share is soon in every browser, so its size is divided by their number.
    const cost = (at: number): number => (refs[at]?.size ?? 0) / (files[at]?.users ?? 1)
    const main = [...uploads.keys()].reduce((a, b) => (cost(b) > cost(a) ? b : a))
    const record = {
      ...task.record,
      value: input.value(refs, this.#context.device),
      // The last of these is the browser that gets the result.
      near: uploads[main]?.holders.toReversed(),
    }
    // The same transaction registers the task as a user of each file, which keeps it from cleanup.
    const also = refs.map(({ id }) => useOp(id, this.#paths.record(task.id)))
    const end = sessionEnd(session.client)
    if (end !== null) throw end
    adding.mayBeWritten = true
    const id = await submitGuarded(session, this.#paths, { ...task, record, also: [...also, ...(task.also ?? [])] })
    // Mark the files as used by a task. If the task has joined an existing one after all, nothing
    // uses them, and the periodic file maintenance deletes them.
    for (const file of files) file.named()
    return id
  }

  /** Waits until a task with a head start is safe. If a copy fails, this cancels it, and rejects. */
  #untilSafe({ task, steps }: Adding, refs: readonly FileRef[], prefer: readonly string[]): Promise<void> {
    const context = this.#context
    const stored = new StoredTask(context, this.#paths, task.id)
    const copyInputs = async (signal: AbortSignal): Promise<void> => {
      try {
        await steps.each(signal, (at, options) =>
          spareCopy(context, refs[at] as FileRef, { ...options, purpose: 'spare input', prefer }),
        )
      } catch (error) {
        if (signal.aborted) return
        await stored.cancel(String(error))
        if ((await stored.state()) !== 'done') throw error
      }
    }
    return untilSafe(context, {
      copyInputs,
      // The read that follows finds out why the wait has ended.
      untilEnded: (signal) => stored.result({ signal }).catch(swallow()),
      read: async (client) => {
        const record = (await readTask(client, this.#paths, task.id))?.record
        return record ? [{ record, files: filesOf(record.value), canRerun: record.input !== undefined }] : []
      },
    })
  }

  /** Returns the workers that can currently run the task, and have a file store. */
  async #workersFor(task: TaskRecord, signal?: AbortSignal): ReturnType<QueueFacts['workers']> {
    const workers = await unlessAborted(this.#queueFacts().workers(), signal)
    return workers.filter((worker) => worker.browser !== undefined && worker.slots > 0 && isSuitable(worker, task))
  }

  #queueFacts(): QueueFacts {
    const now = this.#context.clock.now()
    const { client } = this.#context
    if (this.#facts?.client !== client || now - this.#facts.at > READ_EVERY) {
      this.#facts = { of: new QueueFacts(this.#context, this.#paths), at: now, client }
    }
    return this.#facts.of
  }
}

const filesGone = (): KeeperError =>
  new KeeperError('StorageFailed', 'the files were deleted while the task was added: add it again', { path: 'input' })

/** The state of one attempt to add a task. */
interface Adding {
  readonly session: QueueContext
  mayBeWritten: boolean
  readonly task: GuardedTask
  readonly input: OutgoingValue
  readonly files: readonly SharedFile[]
  readonly steps: FileSteps
}

/**
 * Runs `step` for each file, and waits for all. The signal ends only the wait, not the steps,
 * because other calls may share them.
 */
function eachFile<R>(
  { files, steps }: Adding,
  signal: AbortSignal | undefined,
  step: (file: SharedFile) => Promise<R>,
): Promise<readonly R[]> {
  return steps.each(signal, async (at, { signal: stop, onProgress }) => {
    const file = files[at] as SharedFile
    file.listeners.add(onProgress)
    try {
      return await unlessAborted(step(file), stop)
    } finally {
      file.listeners.delete(onProgress)
    }
  })
}
