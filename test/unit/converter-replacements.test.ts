import { expect, test } from 'vitest'
import {
  type AlbumPhoto,
  convertedReplacements,
  type Entry,
  planAdding,
  withoutReplaced,
} from '../../examples/convert-photos/replacements.ts'

const albumOf = (...photos: [path: string, hash: string, state?: AlbumPhoto['state']][]): AlbumPhoto[] =>
  photos.map(([path, hash, state = 'stored'], index) => ({ id: 'old', index, path, hash, state }))
const entry = (path: string, hash: string): Entry => [path, 1, hash]
const replacedBy = (album: AlbumPhoto[], ...chosen: Entry[]) =>
  planAdding(album, chosen).replaces.map(({ index }) => index)

test('another photo with the same name needs consent, and is added beside the first without it', () => {
  const album = albumOf(['image.jpg', 'one'])
  const chosen = [entry('image.jpg', 'two')]
  expect(planAdding(album, chosen).differing).toEqual(['image.jpg'])
  expect(planAdding(album, chosen, { keepBoth: true })).toEqual({ photos: chosen, replaces: [], differing: [] })
})

test('a repaired photo that is chosen alone replaces the failed one in its folder, and no other', () => {
  expect(replacedBy(albumOf(['album/d.jpg', 'bad', 'failed']), entry('d.jpg', 'new'))).toEqual([0])
  expect(replacedBy(albumOf(['x/d.jpg', 'one'], ['y/d.jpg', 'bad', 'failed']), entry('d.jpg', 'new'))).toEqual([1])
  expect(replacedBy(albumOf(['x/d.jpg', 'one'], ['y/d.jpg', 'two']), entry('d.jpg', 'new'))).toEqual([])
})

test('a photo that is chosen again is not replaced by a namesake from another folder', () => {
  const other = entry('album/2026/a.jpg', 'two')
  const plan = planAdding(albumOf(['a.jpg', 'one']), [entry('album/a.jpg', 'one'), other])
  expect(plan).toEqual({ photos: [other], replaces: [], differing: [] })
})

test('a photo that was unreadable once leaves the failures when it is chosen again', () => {
  const album = albumOf(['a.jpg', 'one'], ['a.jpg', 'unreadable', 'failed'])
  expect(replacedBy(album, entry('a.jpg', 'one'))).toEqual([0, 1])
})

test('a photo that was never stored is added again without a question', () => {
  const plan = planAdding(albumOf(['a.jpg', 'one', 'missing']), [entry('a.jpg', 'one')])
  expect(plan).toMatchObject({ replaces: [{ by: 0, id: 'old', index: 0 }], differing: [] })
})

/** Returns the album after these versions of a.jpg were chosen and confirmed, each as a job. */
function afterChoosing(...hashes: string[]): AlbumPhoto[] {
  const album: AlbumPhoto[] = []
  for (const hash of hashes) {
    const { photos, replaces } = planAdding(album, [entry('a.jpg', hash)])
    if (photos.length > 0)
      album.push({ id: `${album.length}`, index: 0, path: 'a.jpg', hash, state: 'stored', replaces })
  }
  return album
}

/** Returns the versions in a download, if all but the `bad` one are converted. */
async function downloadOf(album: AlbumPhoto[], bad?: string) {
  async function* photos() {
    yield* album.filter(({ hash }) => hash !== bad)
  }
  const jobs = album.map(({ id, replaces = [] }) => ({ id, shared: { replaces } }))
  const saved = []
  for await (const { hash } of withoutReplaced(jobs, photos())) saved.push(hash)
  return saved
}

test.each(['third', 'original'])('the last choice wins while a replacement is pending: %s', async (last) => {
  expect(planAdding(afterChoosing('original', 'edit'), [entry('a.jpg', last)]).differing).toEqual(['a.jpg'])
  const album = afterChoosing('original', 'edit', last)
  expect(await downloadOf(album)).toEqual([last])
  expect(await downloadOf(album, 'edit')).toEqual([last])
  expect(planAdding(album, [entry('a.jpg', last)]).photos).toEqual([])
  expect(await downloadOf(afterChoosing('original', 'edit', last, 'edit'))).toEqual(['edit'])
})

test('a bad file removes nothing while a replacement is pending', async () => {
  expect(await downloadOf(afterChoosing('original', 'edit', 'bad'), 'bad')).toEqual(['edit'])
})

test('the original is kept beside its pending replacement on request', () => {
  const plan = planAdding(afterChoosing('original', 'edit'), [entry('a.jpg', 'original')], { keepBoth: true })
  expect(plan.replaces).toEqual([{ by: 0, id: '0', index: 0 }])
})

const REPLACES = [0, 1].map((index) => ({ by: index, id: 'old', index }))

test.each([
  ['converted', { total: 2, open: 0, done: 2 }, [], [0, 1]],
  ['failed', { total: 2, open: 0, done: 1 }, [{ index: 0 }], [1]],
  ['failed, with failures that are still loading', { total: 2, open: 0, done: 1 }, [], []],
  ['open', { total: 2, open: 2, done: 0 }, [], []],
  ['not stored', { total: 1, open: 0, done: 1 }, [], [0]],
])('a replacement counts only once it is converted: %s', (_, progress, failures, expected) => {
  expect(convertedReplacements(REPLACES, progress, failures).map(({ index }) => index)).toEqual(expected)
})

test('a download has an old photo only if its replacement does not come', async () => {
  async function* photos() {
    yield* [0, 1, 2].map((index) => ({ id: 'old', index }))
    yield { id: 'new', index: 1 }
  }
  const saved = []
  for await (const { id, index } of withoutReplaced([{ id: 'new', shared: { replaces: REPLACES } }], photos()))
    saved.push(`${id} ${index}`)
  expect(saved).toEqual(['old 2', 'new 1', 'old 0'])
})
