import { afterEach, beforeEach, expect, it } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import { ensureNode } from '../../../src/client/retrying/nodes.ts'
import { Tabs } from '../recipes/tabs.ts'
import { contentOf } from './content.ts'
import { Browser, progressReports, upload } from './stage.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

const PIECE = LIMITS.filePieceBytes
const OWNER = '/tasks/t1'
const COLLECTED = 25_000

it('a file that one tab keeps can be opened in another tab of its browser', async () => {
  const browser = new Browser(tabs)
  const [one, other] = [await browser.tab(), await browser.tab()]
  const bytes = contentOf(2 * PIECE + 7)
  const { reports, onProgress } = progressReports()
  const photo = new File([bytes], 'cat.jpg', { type: 'image/jpeg' })
  const kept = await tabs.until(upload(one, photo, { onProgress }))
  expect(kept.ref).toMatchObject({ size: bytes.length, type: 'image/jpeg', name: 'cat.jpg' })
  // The second half is for the copy. Without one, the caller reports the end.
  expect(reports.at(-1)).toEqual({ done: Math.floor(bytes.length / 2), total: bytes.length })
  await tabs.until(ensureNode(one.client, '/tasks'))
  await tabs.until(one.client.multi([...kept.ownedBy(OWNER), { op: 'create', path: OWNER }]))

  const file = await tabs.until(other.host.open(kept.ref))
  expect([file.name, file.type]).toEqual(['cat.jpg', 'image/jpeg'])
  expect(Buffer.compare(new Uint8Array(await file.arrayBuffer()), bytes)).toBe(0)

  // It stays for as long as the task's record exists, also after the tab that kept it is gone.
  one.expire()
  one.host.close()
  other.host.startMaintenance()
  await tabs.pass(COLLECTED)
  expect(await other.host.held()).toEqual({ files: 1, bytes: bytes.length })
  await tabs.until(other.client.delete(OWNER))
  await tabs.pass(COLLECTED)
  expect(await other.host.held()).toEqual({ files: 0, bytes: 0 })
  expect(await tabs.until(other.client.exists(`/tk/files/${kept.ref.id}`))).toBeNull()
})

it('the maintenance ends when its lock is stolen', async () => {
  const lock: { steal?(why: Error): void; loop?: Promise<unknown> } = {}
  const { host } = await new Browser(tabs).tab({
    exclusive: (_name, _signal, act) =>
      new Promise((_, reject) => {
        lock.steal = reject
        lock.loop = act().catch(() => 'ended')
      }),
  })
  host.startMaintenance()
  await tabs.pass(COLLECTED)
  lock.steal?.(new Error('stolen'))
  expect(await tabs.until(Promise.resolve(lock.loop))).toBe('ended')
})

it('the space of a file is released if its task was not written, and only then', async () => {
  const browser = new Browser(tabs)
  const tab = await browser.tab()
  const { host, client } = tab
  const dropped = await tabs.until(upload(tab, new Blob(['a'])))
  await tabs.until(host.drop(dropped.ref.id))
  await tabs.until(host.drop(dropped.ref.id))
  expect(await host.held()).toEqual({ files: 0, bytes: 0 })
  await expect(tabs.until(client.multi(dropped.ownedBy(OWNER)))).rejects.toMatchObject({ code: 'NoNode' })

  const kept = await tabs.until(upload(tab, new Blob(['b'])))
  await tabs.until(ensureNode(client, '/tasks'))
  await tabs.until(client.multi([...kept.ownedBy(OWNER), { op: 'create', path: OWNER }]))
  // A page calls this after a transaction whose answer was lost.
  await tabs.until(host.drop(kept.ref.id))
  expect(await host.held()).toEqual({ files: 1, bytes: 1 })
})

it('the files of a page that died before its task was written are deleted', async () => {
  const browser = new Browser(tabs)
  const [one, other] = [await browser.tab(), await browser.tab()]
  await tabs.until(upload(one, new Blob(['a'])))
  other.host.startMaintenance()
  await tabs.pass(COLLECTED)
  expect(browser.store.files.size).toBe(1)
  one.expire()
  one.host.close()
  await tabs.pass(COLLECTED)
  expect(browser.store.files.size).toBe(0)
})

it('files are refused that are too large, have no room, or cannot be read any more', async () => {
  const browser = new Browser(tabs)
  const tab = await browser.tab()
  const { client } = tab
  const huge = { size: LIMITS.fileBytesMax + 1, type: '' } as Blob
  await expect(tabs.until(upload(tab, huge))).rejects.toMatchObject({ code: 'TooLarge' })

  browser.store.free = 10
  await expect(tabs.until(upload(tab, new Blob(['a'.repeat(30)])))).rejects.toMatchObject({
    code: 'QuotaExceeded',
    message: expect.stringContaining('20 bytes are missing'),
  })
  browser.store.free = 10 * PIECE

  const moved = new File([contentOf(9 * PIECE)], 'film.mp4')
  const slice = moved.slice.bind(moved)
  moved.slice = (from = 0, to = 0) => {
    if (from >= PIECE) throw new DOMException('It was moved.', 'NotFoundError')
    return slice(from, to)
  }
  await expect(tabs.until(upload(tab, moved))).rejects.toMatchObject({
    code: 'BadArguments',
    message: expect.stringContaining('"film.mp4"'),
  })
  expect(browser.store.files.size).toBe(0)
  expect((await tabs.until(client.getChildren('/tk/files'))).children).toEqual([])
})

it('storing a file can be aborted, and leaves nothing behind', async () => {
  const browser = new Browser(tabs)
  const tab = await browser.tab()
  const stop = new AbortController()
  const keeping = upload(tab, new Blob([contentOf(5 * PIECE)]), {
    signal: stop.signal,
    onProgress: ({ done }) => done > PIECE && stop.abort(),
  })
  await expect(tabs.until(keeping)).rejects.toMatchObject({ code: 'Aborted' })
  expect(browser.store.files.size).toBe(0)
})

it('a file is never deleted while it is being kept, at whatever step', async () => {
  const browser = new Browser(tabs)
  const [one, other] = [await browser.tab(), await browser.tab()]
  other.host.startMaintenance()
  const collected: string[] = []
  const remove = browser.store.remove
  browser.store.remove = async (id) => {
    collected.push(id)
    return remove(id)
  }
  const slow = new File([contentOf(14 * PIECE)], 'slow')
  const slice = slow.slice.bind(slow)
  slow.slice = (from, to) => {
    const part = slice(from, to)
    const arrayBuffer = part.arrayBuffer.bind(part)
    part.arrayBuffer = async () => {
      await new Promise<void>((resolve) => void one.clock.after(COLLECTED, resolve))
      return arrayBuffer()
    }
    return part
  }
  const kept = await tabs.until(upload(one, slow), 10 * COLLECTED)
  await tabs.pass(COLLECTED)
  await tabs.until(ensureNode(one.client, '/tasks'))
  await tabs.until(one.client.multi([...kept.ownedBy(OWNER), { op: 'create', path: OWNER }]))
  await tabs.pass(COLLECTED)
  expect(collected).toEqual([])
  expect((await other.host.open(kept.ref)).size).toBe(14 * PIECE)
})

it('an abort does not wait for a blocked store, and the file is removed when the store continues', async () => {
  const browser = new Browser(tabs)
  const tab = await browser.tab()
  const stop = new AbortController()
  const blocked = Promise.withResolvers<void>()
  const { draft } = browser.store
  browser.store.draft = async (id, size) => ({
    ...(await draft(id, size)),
    write() {
      stop.abort()
      return blocked.promise
    },
  })
  const keeping = upload(tab, new Blob([contentOf(2 * PIECE)]), { signal: stop.signal })
  await expect(tabs.until(keeping)).rejects.toMatchObject({ code: 'Aborted' })
  blocked.resolve()
  await tabs.pass(100)
  expect(browser.store.files.size).toBe(0)
})
