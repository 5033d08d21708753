// Stores the documents. Each is one job with an item for each page, and one node with its name.
import { useEffect, useState } from 'react'
import { type ItemFailure, JobIncompleteError, type Keeper, TaskError, type TaskType } from 'tabkeeper'
import { useJob, useTasks, useValues, useWorker } from 'tabkeeper/react'
import { useTool } from '../common/tool.ts'
import type { Page } from './page.ts'
import type { Scan, Source } from './sources.ts'

export const QUEUE = 'ocr'
const LIST = '/documents'
/** Without batches, each page shows as soon as it is read, and its task can report progress. */
const OPTIONS = { batches: false, timeout: 600_000, keepFor: 365 * 86_400_000, keepAwake: true }

export interface Tasks {
  /** The input is the number of a page in the shared PDF, or a photo. */
  read: TaskType<number | File, Page, { pdf: File | null }>
}

/** Resolves once the document is stored. With a known id, `map` adds only the missing pages. */
export async function addDocument(keeper: Keeper, { scan, pages, pdf }: Source): Promise<void> {
  const job = await keeper.queue<Tasks>(QUEUE).map('read', pages, { ...OPTIONS, id: scan.id, shared: { pdf } })
  await keeper.create(`${LIST}/${scan.id}`, JSON.stringify(scan), { parents: true, ifMissing: true })
  // A TaskError means that the user has removed the document meanwhile.
  await job.added.catch((error) => error instanceof TaskError || Promise.reject(error))
}

const jobOf = (keeper: Keeper, { id }: Scan) => keeper.queue(QUEUE).job(id)

/** Reads the failed pages again, and those whose result only an absent device has. */
export const retry = async (keeper: Keeper, scan: Scan) => (await jobOf(keeper, scan))?.retry()

export async function remove(keeper: Keeper, scan: Scan): Promise<void> {
  await (await jobOf(keeper, scan))?.delete()
  await keeper.delete(`${LIST}/${scan.id}`)
}

/** Returns the documents of all devices, the newest first, and reads pages while `isWorking`. */
export function useDocuments(isWorking: boolean) {
  const { startWorker, slots } = useTool()
  const worker = useWorker(isWorking ? QUEUE : null, startWorker, { slots, keepAwake: true })
  const { values, isPending, error } = useValues<Scan>(LIST)
  const scans = values.flatMap(({ value }) => value ?? []).sort((a, b) => b.addedAt - a.addedAt)
  return { scans, isPending, error: worker.error ?? error }
}

/** Returns a document's failed pages and, while `isOpen`, the others as they arrive. */
export function usePages(keeper: Keeper, scan: Scan, isOpen: boolean) {
  const { progress, results: pages, isPending, error } = useJob<Page>(QUEUE, scan.id, { results: isOpen })
  const [failures, setFailures] = useState<readonly ItemFailure[]>([])
  useEffect(() => {
    if (!progress?.failed) return setFailures([])
    let isCurrent = true
    const listing = jobOf(keeper, scan).then((job) => job?.failures())
    listing.then((all = []) => isCurrent && setFailures(all), console.warn)
    return () => {
      isCurrent = false
    }
  }, [keeper, scan, progress?.failed])
  const isShownOtherwise = error instanceof TaskError || error instanceof JobIncompleteError
  return { progress, pages, failures, isPending, error: isShownOtherwise ? null : error }
}

/** Returns the bytes that each loading Web Worker has received, and whether no device can load. */
export function useLoading() {
  const running = useTasks(QUEUE, { state: 'running' }).tasks
  const waiting = useTasks(QUEUE, { state: 'waiting', order: 'added', limit: 10 }).tasks
  const bytes: number[] = running.map(({ progress }) => Object(progress).bytes).filter(Number.isFinite)
  return { bytes, hasFailed: running.length === 0 && waiting.some(({ reasonCode }) => reasonCode === 'worker-unfit') }
}
