import { jsonOf, type Keeper, KeeperError, type ReplicaId } from '../src/index.ts'

export const NAMES_PATH = '/demo/names'

/** Guests have no letter. They share this index. */
export const GUEST = -1

/** The letter that stands for a replica, whose id is a large random number. Index 0 is A. */
export const letter = (index: number): string =>
  index === GUEST
    ? 'guests'
    : String.fromCharCode(65 + (index % 26)) + (index < 26 ? '' : String(Math.floor(index / 26)))

/** The number of colours in style/page.css. */
const COLOURS = 7
const propertyOf = (index: number): string => (index === GUEST ? '--guest' : `--member-${index % COLOURS}`)
export const colourOf = (index: number): string => `var(${propertyOf(index)})`

/**
 * The index of this replica in the list of all replicas that were ever here. If it is not in the
 * list, this adds it, and tries again when another member has written in between.
 */
export async function claimName(keeper: Keeper, replica: ReplicaId): Promise<number> {
  await keeper.create(NAMES_PATH, '[]', { ifMissing: true, parents: true })
  for (;;) {
    // The replica answers a page's requests in order, so this read runs after `sync`.
    const [, { data, stat }] = await Promise.all([keeper.sync(NAMES_PATH), keeper.getData(NAMES_PATH)])
    const known = readNames(data)
    const place = known.indexOf(replica)
    if (place >= 0) return place
    try {
      await keeper.setData(NAMES_PATH, JSON.stringify([...known, replica]), { version: stat.version })
      return known.length
    } catch (error) {
      if (!(error instanceof KeeperError && error.code === 'BadVersion')) throw error
    }
  }
}

/** Visitors can edit the tree. A value that is not a list of numbers counts as an empty list. */
export function readNames(data: Uint8Array | null): readonly number[] {
  try {
    const list: unknown = jsonOf(data)
    return Array.isArray(list) && list.every((one) => typeof one === 'number') ? list : []
  } catch {
    return []
  }
}

/** The colour itself, for the canvas: `#rrggbb`. */
export const hexOf = (index: number): string =>
  getComputedStyle(document.documentElement).getPropertyValue(propertyOf(index)).trim()
