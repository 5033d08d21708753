// Decides which photos replace earlier ones with the same name. The new photo's job records the
// decision, which takes effect only once that photo is converted, so a bad file removes nothing.

/** Only photos have a hash of their content. STORED(0.9): its photos lack it. */
export type Entry = readonly [path: string, size: number, hash?: string]

/** The photo at the index `by` replaces the photo at `index` in the selection with this id. */
export interface Replacement {
  readonly by: number
  readonly id: string
  readonly index: number
}

/** A photo that the album lists. It is `missing` if its page closed before it was stored. */
export interface AlbumPhoto {
  readonly id: string
  readonly index: number
  readonly path: string
  readonly hash: string | undefined
  readonly state: 'stored' | 'failed' | 'missing'
  /** The earlier photos that this one was chosen to replace. */
  readonly replaces?: readonly Replacement[] | undefined
}

/** Returns whether both paths name one file, which was chosen with more or fewer of its folders. */
const isSameFile = (a: string, b: string): boolean => `/${a}`.endsWith(`/${b}`) || `/${b}`.endsWith(`/${a}`)

const nameOf = (path: string) => path.split('/').at(-1)

const keyOf = ({ id, index }: { readonly id: string; readonly index: number }) => `${id} ${index}`

/**
 * Returns the chosen photos that the album lacks, and what they replace. `differing` has the paths
 * of the replaced photos with another content, which need the user's consent. A replacement that
 * is still pending counts as done, so the last choice wins.
 */
export function planAdding(album: readonly AlbumPhoto[], chosen: readonly Entry[], { keepBoth = false } = {}) {
  const byName = Map.groupBy(album, ({ path }) => nameOf(path))
  const namesakesOf = ([path]: Entry) => byName.get(nameOf(path))?.filter((old) => isSameFile(old.path, path)) ?? []
  const copiesOf = (photo: Entry) => namesakesOf(photo).filter(({ hash }) => hash === photo[2])
  const byKey = new Map(album.map((old) => [keyOf(old), old]))
  const pendingOf = (newer: AlbumPhoto) =>
    hasFailed(newer) ? [] : (newer.replaces ?? []).flatMap((old) => byKey.get(keyOf(old)) ?? [])
  const outgoing = new Set(album.flatMap(pendingOf))
  const chosenAgain = new Set(chosen.flatMap(copiesOf))
  const photos: Entry[] = []
  const replaces: Replacement[] = []
  const differing = new Set<string>()
  for (const photo of chosen) {
    const copies = copiesOf(photo)
    const staying = copies.filter((old) => !outgoing.has(old))
    const others = keepBoth ? [] : namesakesOf(photo).filter((old) => !chosenAgain.has(old) && !outgoing.has(old))
    // A photo that the album has is added again only to replace a bad version of it.
    const outdated = staying.length > 0 ? others.filter(hasFailed) : versionsOf(photo, others)
    if (outdated.length === 0 && staying.some(({ state }) => state !== 'missing')) continue
    // The photo takes over their pending replacements, because those may still fail.
    const replaced = new Set([...copies, ...outdated].flatMap((old) => [old, ...pendingOf(old)]))
    for (const { id, index } of replaced) replaces.push({ by: photos.length, id, index })
    for (const { path } of outdated) differing.add(path)
    photos.push(photo)
  }
  return { photos, replaces, differing: [...differing] }
}

const hasFailed = ({ state }: AlbumPhoto) => state === 'failed'

/** Returns the namesakes that a photo may replace. If several could be meant, all good ones stay. */
function versionsOf([path]: Entry, namesakes: readonly AlbumPhoto[]): readonly AlbumPhoto[] {
  const exact = namesakes.filter((old) => old.path === path)
  const closest = exact.length > 0 ? exact : namesakes
  const isAmbiguous =
    closest.some((old) => old.path !== closest[0]!.path) || closest.filter((old) => !hasFailed(old)).length > 1
  return isAmbiguous ? closest.filter(hasFailed) : closest
}

/** Returns the replacements of a job whose photos are known to be converted. */
export function convertedReplacements(
  replaces: readonly Replacement[],
  { open, done, total }: { readonly open: number; readonly done: number; readonly total: number },
  failures: readonly { readonly index: number }[],
): Replacement[] {
  // Progress does not say which items are done, so this waits for the job's end and its failures.
  if (open > 0 || done + failures.length !== total) return []
  const failed = new Set(failures.map(({ index }) => index))
  return replaces.filter(({ by }) => by < total && !failed.has(by))
}

/**
 * Passes on the photos of a download. A photo with a replacement is held back until the end, and is
 * left out if that replacement has come.
 */
export async function* withoutReplaced<Photo extends { readonly id: string; readonly index: number }>(
  album: readonly {
    readonly id: string
    readonly shared?: { readonly replaces?: readonly Replacement[] } | undefined
  }[],
  photos: AsyncIterable<Photo>,
): AsyncGenerator<Photo> {
  const links = album.flatMap(({ id, shared }) =>
    (shared?.replaces ?? []).map((one) => ({ newer: `${id} ${one.by}`, older: keyOf(one) })),
  )
  const byNewer = Map.groupBy(links, ({ newer }) => newer)
  const replaceable = new Set(links.map(({ older }) => older))
  const held = new Map<string, Photo>()
  for await (const photo of photos) {
    const key = keyOf(photo)
    for (const { older } of byNewer.get(key) ?? []) held.delete(older)
    if (replaceable.has(key)) held.set(key, photo)
    else yield photo
  }
  yield* held.values()
}
