// STORED(0.7): reads what that release of this tool has stored. A new application needs none of it.
import type { Keeper } from 'tabkeeper'
import { isDoubtful, isScan, type Pages, type Scan, STAMP_LENGTH } from './page.ts'
import type { Source } from './sources.ts'

/** Its jobs have no `meta`. Each has a node below this one instead. */
export const OLD_LIST = '/documents'

export interface OldScan extends Omit<Scan, 'isPdf'> {
  readonly photos: readonly string[]
}

/** A reload between the two writes has left a job without a node. */
export const fromOldScan = (old: OldScan | undefined, pages: number): Scan & OldScan =>
  old ? { ...old, isPdf: old.photos.length === 0 } : { name: 'Document', pages, isPdf: true, photos: [] }

export const deleteOldScan = (keeper: Keeper, id: string): Promise<unknown> =>
  keeper.delete(`${OLD_LIST}/${id}`).catch((error) => error.code === 'NoNode' || Promise.reject(error))

/** Continues its job for these files, if any. The ids of later jobs have a prefix. */
export async function orOldSource(queue: { job(id: string): Promise<unknown> }, source: Source): Promise<Source> {
  if (await queue.job(source.id)) return { ...source, original: { pdf: source.original.pdf } }
  return { ...source, id: `scan-${source.id}` }
}

/** Its workers made a layer for every page, also for those that are no scans. */
export async function withoutNeedlessLayers(original: Blob, pages: Pages): Promise<Pages> {
  if (pages.every((page) => page === undefined || page.hasOwnText !== undefined)) return pages
  const { openPdf } = await import('./pdf.ts')
  const pdf = await openPdf(original)
  try {
    const kept = []
    for (const [at, page] of pages.entries()) {
      const { text } = await pdf.text(at + 1)
      const needsLayer = page && text.length < STAMP_LENGTH && isScan(text, page) && (text === '' || !isDoubtful(page))
      kept.push(needsLayer ? page : undefined)
    }
    return kept
  } finally {
    pdf.close()
  }
}
