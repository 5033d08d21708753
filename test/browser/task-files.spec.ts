import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open, settled } from './in-page.ts'
import { SECRET } from './secret.ts'

declare global {
  interface Window {
    /** Draws the photo of this number: 4 MB, and the same bytes each time. */
    photo: (number: number) => File
    thumbnail: (photo: Blob) => Promise<Blob>
    digest: (content: Blob) => Promise<string>
  }
}

const HOST = '127.0.0.1'

interface Jobs {
  readonly thumbnail: { readonly in: { readonly photo: File; readonly number: number }; readonly out: Blob }
}

/** Opens a page with functions that make photos and compare them. */
const equip = (page: Page) =>
  page.evaluate(() => {
    // The bitmap is noise, and each photo begins with another row of it.
    const SIDE = 1182
    const ROW = (SIDE * 3 + 2) / 4
    const rows = new Uint32Array(ROW * SIDE)
    for (let i = 0, x = 1; i < rows.length; i++) {
      x ^= x << 13
      x ^= x >>> 17
      x ^= x << 5
      rows[i] = x
    }
    const head = new DataView(new ArrayBuffer(54))
    head.setUint16(0, 0x424d)
    for (const [at, value] of [
      [2, 54 + rows.byteLength],
      [10, 54],
      [14, 40],
      [18, SIDE],
      [22, SIDE],
      [26, 1 + (24 << 16)],
    ] as const)
      head.setUint32(at, value, true)
    window.photo = (number) => {
      const first = 10 * number * ROW
      return new File([head, rows.subarray(first), rows.subarray(0, first)], `${number}.bmp`, { type: 'image/bmp' })
    }
    window.thumbnail = async (photo) => {
      const image = await createImageBitmap(photo, { resizeWidth: 64 })
      const canvas = new OffscreenCanvas(image.width, image.height)
      canvas.getContext('2d')?.drawImage(image, 0, 0)
      return canvas.convertToBlob()
    }
    window.digest = async (content) => {
      const digest = await crypto.subtle.digest('SHA-256', await content.arrayBuffer())
      return Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, '0')).join('')
    }
  })

const enter = async (pages: readonly Page[], options: Parameters<typeof open>[2] = {}): Promise<void> => {
  for (const page of pages) {
    await open(page, 'photos', options)
    await equip(page)
  }
}

const work = (page: Page) =>
  page.evaluate(async () => {
    const queue = window.keeper.queue<Jobs>('photos')
    await queue.worker({ thumbnail: ({ photo }) => window.thumbnail(photo) })
  })

/** Adds the photos and gives the ids of their tasks. */
const add = (page: Page, count: number) =>
  page.evaluate(async (photos) => {
    const queue = window.keeper.queue<Jobs>('photos')
    const items = Array.from({ length: photos }, (_, number) => ({
      name: 'thumbnail' as const,
      input: { photo: window.photo(number), number },
    }))
    return (await queue.addAll(items)).map(({ id }) => id)
  }, count)

/**
 * The digests of what the tasks returned, and of what this page would have made. If a result does
 * not arrive within 40 s, the error describes its task and the queue.
 */
const results = (page: Page, ids: readonly string[]) =>
  page.evaluate(async (tasks) => {
    const queue = window.keeper.queue<Jobs>('photos')
    const got: string[] = []
    const expected: string[] = []
    for (const [number, id] of tasks.entries()) {
      const handle = queue.handle('thumbnail', id)
      const result = await handle.result({ timeout: 60_000 }).catch(async (error: unknown) => {
        const state = JSON.stringify([await handle.report(), await queue.stats()])
        throw new Error(`Photo ${number}: ${String(error)} ${state}`)
      })
      got.push(await window.digest(result))
      expected.push(await window.digest(await window.thumbnail(window.photo(number))))
    }
    return { got, expected }
  }, ids)

test('a photo of 4 MB becomes a thumbnail in another tab, although the tab that added it is closed', {
  tag: ['@story', '@gate'],
}, async ({ tabs }) => {
  const [adding, working] = (await tabs(2)) as [Page, Page]
  await enter([adding, working])
  const ids = await add(adding, 1)
  await adding.close()
  await work(working)
  const { got, expected } = await results(working, ids)
  expect(got).toEqual(expected)
  // A page may show a result for longer than the queue keeps its task.
  const later = working.evaluate(async ([id = '']) => {
    const thumbnail = await window.keeper.queue<Jobs>('photos').handle('thumbnail', id).result()
    const { name } = (await indexedDB.databases()).find((one) => one.name?.startsWith('tabkeeper-files/')) ?? {}
    if (name === undefined) throw new Error('No file is stored.')
    await new Promise((resolve) => indexedDB.deleteDatabase(name).addEventListener('success', resolve))
    return window.digest(thumbnail)
  }, ids)
  expect(await later).toBe(expected[0])
})

test('40 photos of 4 MB become thumbnails over three tabs, of which one is crashed, and the adding tab is closed', async ({
  tabs,
  crash,
}) => {
  const [adding, ...working] = (await tabs(4)) as [Page, Page, Page, Page]
  await enter([adding, ...working])
  await settled([adding, ...working], 3)
  const ids = await add(adding, 40)
  await adding.close()
  for (const page of working) await work(page)
  const [first, second, third] = working
  const done = () => second.evaluate(async () => (await window.keeper.queue('photos').stats()).done)
  await expect.poll(done).toBeGreaterThan(5)
  await crash(first)
  const { got, expected } = await results(third, ids)
  expect(got).toEqual(expected)
  // Each task has a file of its own.
  expect(new Set(got).size).toBe(40)
})

/** A signaling server, and the options with which pages of several browsers use it. */
async function meeting() {
  const server = await SignalServer.start({ listen: { host: HOST, port: 0 }, founding: { youth: 0 } })
  const options = { signaling: [`ws://${HOST}:${server.address.port}/`], secret: SECRET }
  return { server, options }
}

/** Pages may still try to reach the server when it is closed. */
const withoutSockets = (complaints: string[]): void =>
  void complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))

test('photos go from one browser to another, whose Web Workers make the thumbnails when the first one is gone @slow', async ({
  browsers,
  complaints,
}) => {
  const { server, options } = await meeting()
  const [adding, working] = (await browsers(2)) as [Page, Page]
  await enter([adding, working], options)
  const ids = await add(adding, 5)
  await adding.close()
  await working.evaluate(async () => {
    const start = () => new Worker('/test/browser/pages/photo-handlers.ts', { type: 'module' })
    await window.keeper.queue<Jobs>('photos').worker(start, { slots: 2 })
  })
  const { got, expected } = await results(working, ids)
  expect(got).toEqual(expected)
  await working.close()
  await server.close()
  withoutSockets(complaints)
})

test('a page without a replica adds a photo, and makes the thumbnail of another one', async ({
  browsers,
  complaints,
}) => {
  const { server, options } = await meeting()
  const [member, guest] = (await browsers(2)) as [Page, Page]
  await enter([member], options)
  await enter([guest], { ...options, role: 'client' })
  const added = await add(guest, 1)
  await work(member)
  const { got, expected } = await results(guest, added)
  expect(got).toEqual(expected)
  await member.evaluate(() => window.keeper.queue('photos').close())
  await work(guest)
  const worked = await results(member, await add(member, 2))
  expect(worked.got).toEqual(worked.expected)
  for (const page of [guest, member]) await page.close()
  await server.close()
  withoutSockets(complaints)
})
