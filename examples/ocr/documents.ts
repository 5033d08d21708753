// Stores the documents. Each is one job with an item for each page.
import { JobIncompleteError, type Keeper, type ListedJob, TaskError, type TaskType } from 'tabkeeper'
import { useJob, useJobs, useTasks, useValues, useWorker } from 'tabkeeper/react'
import { useTool } from '../common/tool.ts'
import { deleteOldScan, fromOldScan, OLD_LIST, type OldScan, orOldSource } from './old-data.ts'
import { supplyOriginal } from './original.ts'
import type { Original, Page, Scan } from './page.ts'
import type { Source } from './sources.ts'

export const QUEUE = 'ocr'
/** Without batches, each page shows as soon as it is read, and its task can report progress. */
const OPTIONS = { batches: false, timeout: 600_000, keepFor: 365 * 86_400_000, keepAwake: true }

export interface Tasks {
  /** The input is the number of a page in the shared PDF, or a photo. */
  read: TaskType<number | File, Page, Original>
}

export interface StoredScan extends ListedJob {
  readonly scan: Scan & Partial<OldScan>
}

/** Resolves once the document is stored. With a known id, `map` adds only the missing pages. */
export async function addDocument(keeper: Keeper, source: Source): Promise<void> {
  const queue = keeper.queue<Tasks>(QUEUE)
  const { id, scan, pages, original } = await orOldSource(queue, source)
  supplyOriginal(id, original)
  const job = await queue.map('read', pages, { ...OPTIONS, id, meta: scan, shared: original })
  // A TaskError means that the user has removed the document meanwhile.
  await job.added.catch((error) => error instanceof TaskError || Promise.reject(error))
}

export async function remove(keeper: Keeper, { job }: StoredScan): Promise<void> {
  await job.delete()
  await deleteOldScan(keeper, job.id)
}

/** Returns the documents of all devices, the newest first, and reads pages while `isWorking`. */
export function useDocuments(isWorking: boolean) {
  const { startWorker, slots } = useTool()
  const worker = useWorker(isWorking ? QUEUE : null, startWorker, { slots, keepAwake: true })
  const { jobs, isPending, error } = useJobs<Scan>(QUEUE)
  const old = useValues<OldScan>(OLD_LIST)
  const oldScans = new Map(old.values.map(({ name, value }) => [name, value]))
  const documents = jobs.toReversed().map(({ job, progress }): StoredScan => {
    return { job, progress, scan: job.meta ?? fromOldScan(oldScans.get(job.id), progress.total) }
  })
  return { documents, isPending: isPending || old.isPending, error: worker.error ?? error ?? old.error }
}

/** Returns a document's pages as they arrive, while `isOpen`. */
export function usePages({ job }: StoredScan, isOpen: boolean) {
  const { results: pages, error } = useJob<Page>(QUEUE, isOpen ? job.id : null)
  const isShownOtherwise = error instanceof TaskError || error instanceof JobIncompleteError
  return { pages, error: isShownOtherwise ? null : error }
}

/** Returns the bytes that each loading Web Worker has received, and whether no device can load. */
export function useLoading() {
  const running = useTasks(QUEUE, { state: 'running' }).tasks
  const waiting = useTasks(QUEUE, { state: 'waiting', order: 'added', limit: 10 }).tasks
  const bytes: number[] = running.map(({ progress }) => Object(progress).bytes).filter(Number.isFinite)
  return { bytes, hasFailed: running.length === 0 && waiting.some(({ reasonCode }) => reasonCode === 'worker-unfit') }
}
