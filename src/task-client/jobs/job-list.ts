// Implements `queue.watchJobs`: an index with a tracker for each job, which reads only the tasks
// that have changed. No id shows whether it is a job's head, so each plain task is read once too.
import { hasCode } from '../../base/errors.ts'
import { onAbort } from '../../client/abort.ts'
import type { WatchNotice } from '../../client/api.ts'
import { FILES } from '../../files/records.ts'
import { getOrAdd } from '../../task-model/get-or-add.ts'
import { inChunks } from '../../task-model/in-chunks.ts'
import { readHead, taskIds } from '../../task-model/job-nodes.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { parseRange, WRITERS } from '../../task-model/records/job-records.ts'
import { NO_PAUSED_JOBS, pausedJobsOf } from '../../task-model/records/paused-jobs.ts'
import type { ReportBasis, ReportContext } from '../../task-model/report-basis.ts'
import { LIST_PAUSE, NEVER, watchReading } from '../reading/watch-reading.ts'
import { type ByQueue, sharedIndex, WatchedIndex } from '../reading/watched-index.ts'
import { StoredJob } from './job.ts'
import { JobTracker } from './job-tracker.ts'
import type { ListedJob } from './job-types.ts'

/** How many jobs are read concurrently. */
const READ_TOGETHER = 64
/** A list may be held without being read. After so many changes, it scans the queue again. */
const CHANGES_MAX = 100_000

const lists: ByQueue<JobList> = () => new Map()

export async function* watchJobs(
  context: QueueContext,
  paths: QueuePaths,
  signal: AbortSignal | undefined,
): AsyncGenerator<readonly ListedJob[], void, undefined> {
  const read = (session: ReportContext): Promise<readonly ListedJob[]> => {
    const list = sharedIndex(lists, session, paths, () => new JobList(session, paths, context))
    return list.read(session.basis as ReportBasis)
  }
  let shown: readonly ListedJob[] | undefined
  for await (const jobs of watchReading(context, paths, { read, pause: LIST_PAUSE, pauseAfter: () => NEVER, signal })) {
    if (jobs.length !== shown?.length || jobs.some((job, at) => job !== shown?.[at])) yield [...jobs]
    shown = jobs
  }
}

interface Entry {
  readonly job: StoredJob<unknown>
  readonly tracker: JobTracker
  listed?: ListedJob | undefined
}

class JobList extends WatchedIndex {
  /** The context for the jobs' handles, which outlive the session. */
  readonly #lasting: QueueContext
  readonly #jobs = new Map<string, Entry>()
  /** The ids of the changed tasks, and of the jobs whose writers have changed. */
  readonly #changed = new Set<string>()
  /** The jobs whose progress may have changed, each with the ids of its changed tasks. */
  readonly #outdated = new Map<Entry, string[]>()
  readonly #readings = new Set<ReportBasis>()
  #paused = NO_PAUSED_JOBS
  /** True if the queue's root node, which lists the paused jobs, has changed. */
  #hasNewSettings = false

  constructor(session: QueueContext, paths: QueuePaths, lasting: QueueContext) {
    super(session, paths, [paths.root, WRITERS, ...(session.files ? [FILES] : [])])
    this.#lasting = lasting
  }

  /** Resolves with the jobs, the oldest first, and notifies the reading of later changes. */
  async read(basis: ReportBasis): Promise<readonly ListedJob[]> {
    this.#readings.add(basis)
    onAbort(basis.inUse.signal, () => this.#readings.delete(basis))
    await this.catchUp()
    return [...this.#jobs.values()]
      .flatMap(({ listed }) => listed ?? [])
      .sort((a, b) => a.job.addedAt - b.job.addedAt || (a.job.id < b.job.id ? -1 : 1))
  }

  protected onChange({ type, path }: WatchNotice): void {
    const name = path.slice(path.lastIndexOf('/') + 1)
    if (path.startsWith(FILES)) {
      for (const entry of this.#jobs.values()) if (entry.tracker.fileChanged(name)) this.#outdate(entry)
    } else if (path.startsWith(WRITERS)) {
      const [queue, job = ''] = name.split('~')
      if (queue === this.paths.name && job !== '') this.#changed.add(job)
    } else if (path === this.paths.root) this.#hasNewSettings = true
    else if (!path.startsWith(this.paths.tasks)) return
    else if (type === 'NodeCreated' || this.#jobs.has(name) || parseRange(name) !== null) this.#changed.add(name)
    const isOutdated = this.#hasNewSettings || this.#changed.size + this.#outdated.size > 0
    if (isOutdated) for (const reading of this.#readings) reading.onOutdated()
    if (this.#changed.size < CHANGES_MAX) return
    this.#changed.clear()
    this.subscription.invalidate()
  }

  /** Returns the list to which the ids of the job's changed tasks are added. */
  #outdate(entry: Entry): string[] {
    return getOrAdd(this.#outdated, entry, () => [])
  }

  async #readPauses(): Promise<void> {
    this.#hasNewSettings = false
    const before = this.#paused
    this.#paused = pausedJobsOf(await readNode(this.context.client, this.paths.root))
    for (const prefix of [...before, ...this.#paused]) {
      const entry = before.has(prefix) === this.#paused.has(prefix) ? undefined : this.#ownerOf(`${prefix}0`)
      if (entry !== undefined) this.#outdate(entry)
    }
  }

  protected async update(hasGap: boolean): Promise<void> {
    const { client } = this.context
    if (hasGap || this.#hasNewSettings) await this.#readPauses()
    let ids = [...this.#changed]
    this.#changed.clear()
    if (hasGap) ids = [...this.#jobs.keys(), ...(await taskIds(client, this.paths, ''))]
    const heads = new Set<string>()
    for (const id of ids) {
      const entry = this.#ownerOf(id)
      if (entry === undefined) heads.add(parseRange(id)?.job ?? id)
      else this.#outdate(entry).push(id)
      if (this.#jobs.has(id)) heads.add(id)
    }
    await inChunks([...heads], READ_TOGETHER, (id) => this.#load(id))
    // A job's own id may have the format of an item's.
    const others = ids.filter((id) => !heads.has(id) && this.#ownerOf(id) === undefined)
    await inChunks(others, READ_TOGETHER, (id) => this.#load(id))
    // A job that was just loaded has a new entry, which needs no update.
    const outdated = [...this.#outdated].filter(([entry]) => entry.listed && this.#jobs.get(entry.job.id) === entry)
    this.#outdated.clear()
    await inChunks(outdated, READ_TOGETHER, ([entry, tasks]) => this.#show(entry, entry.tracker.update(client, tasks)))
  }

  #ownerOf(id: string): Entry | undefined {
    const range = parseRange(id)
    const entry = this.#jobs.get(range?.job ?? '')
    return entry?.job.key.prefix === range?.prefix ? entry : undefined
  }

  /** Reads the whole job with this id, if there is one. */
  async #load(id: string): Promise<void> {
    const { context, paths } = this
    const known = this.#jobs.get(id)
    const stored = await readHead(context.client, paths, id)
    if (stored === null) return void this.#jobs.delete(id)
    const { job = StoredJob.ofHead(this.#lasting, paths, id, stored), listed }: Partial<Entry> =
      known?.job.key.prefix === stored.prefix ? known : {}
    const entry = { job, listed, tracker: new JobTracker(context, paths, job.key).withOnlyHere() }
    this.#jobs.set(id, entry)
    await this.#show(entry, entry.tracker.read())
  }

  /** Waits for the tracker, and lists its progress. An unchanged job keeps its object. */
  async #show(entry: Entry, reading: Promise<unknown>): Promise<void> {
    const { job, tracker, listed } = entry
    try {
      await reading
      tracker.isPaused = this.#paused.has(job.key.prefix)
      const progress = tracker.expectedProgress
      if (JSON.stringify(progress) !== JSON.stringify(listed?.progress)) entry.listed = { job, progress }
    } catch (error) {
      if (!hasCode(error, 'NoNode')) throw error
      // The entry stays until its head is gone, because a new job may overwrite that.
      entry.listed = undefined
    }
  }
}
