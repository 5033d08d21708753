// Gets a document's original for a download: from the job, or from the user if its device is away.
import type { Job } from 'tabkeeper'
import type { Original } from './page.ts'

/** The downloads that wait, by the id of their job. */
const waiting = new Map<string, (original: Original) => void>()

/** Passes a file that was chosen again to its download. A job that has ended would not store it. */
export const supplyOriginal = (id: string, original: Original): void => waiting.get(id)?.(original)

export function originalOf(job: Job<unknown>): Promise<Original> {
  const stop = new AbortController()
  return new Promise<Original>((resolve, reject) => {
    waiting.set(job.id, resolve)
    job.shared<Original>({ signal: stop.signal }).then(resolve, reject)
  }).finally(() => {
    waiting.delete(job.id)
    stop.abort()
  })
}
