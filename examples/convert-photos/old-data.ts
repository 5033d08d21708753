// STORED(0.7): reads what that release of this tool has stored. A new application needs none of it.
import type { Listed, Selection, Settings } from './album.ts'
import type { Entry } from './replacements.ts'

/** Its jobs have no `meta`. Each selection has a node below this one, and a job if it has photos. */
export const OLD_LIST = '/album'

export interface OldSelection {
  readonly id: string
  readonly addedAt: number
  readonly addedBy?: string
  readonly settings?: Settings
  readonly photos: readonly Entry[]
  readonly skipped: readonly Entry[]
}

export function fromOldSelection(old: OldSelection, listed: Listed | undefined): Selection {
  const { id, addedAt, addedBy, settings = { side: null, quality: 75 }, skipped } = old
  // The photos of a job that has expired can be added again.
  const photos = listed ? old.photos : []
  return {
    id,
    key: `${id}-${addedAt}`,
    addedBy,
    total: photos.length,
    listed,
    shared: { ...settings, photos, skipped },
  }
}
