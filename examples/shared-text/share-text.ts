// Stores a Yjs document in the tree. Yjs merges what pages type at the same time.
import { type Keeper, KeeperError } from 'tabkeeper'
import * as Y from 'yjs'

/** A node holds about 1 MB, so an update is stored in pieces named `<id>_<count>_<number>`. */
const PIECE_BYTES = 500_000
/** So many updates are replaced by one that has the whole document. */
const UPDATES_MAX = 200

/** Repeats a call after a lost connection. Undefined: it has failed with the code `expected`. */
async function retried<T>(call: () => Promise<T>, expected: string): Promise<T | undefined> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      const code = error instanceof KeeperError ? error.code : ''
      if (code === expected) return undefined
      if (code !== 'ConnectionLoss' && code !== 'SessionExpired') throw error
      await new Promise((resolve) => setTimeout(resolve, 500))
    }
  }
}

export interface SharedText {
  /** Called when the stored text is in the document, and after each change. */
  onLoaded(): void
  /** Updates of other pages wait for this, as they must while an input method composes a word. */
  untilIdle(): Promise<void>
}

/** Keeps the document equal to the one below `path`. Rejects if it cannot be read or saved. */
export async function shareText(keeper: Keeper, path: string, doc: Y.Doc, page: SharedText): Promise<unknown> {
  /** The names of the pieces of all updates that the document has, by id. */
  const applied = new Map<string, string[]>()
  const piecesOf = (id: string, count: number) => Array.from({ length: count }, (_, at) => `${id}_${count}_${at}`)

  async function save(update: Uint8Array): Promise<void> {
    const id = crypto.randomUUID()
    const pieces = piecesOf(id, Math.ceil(update.length / PIECE_BYTES))
    for (const [at, name] of pieces.entries()) {
      const piece = update.subarray(at * PIECE_BYTES, (at + 1) * PIECE_BYTES)
      await retried(() => keeper.create(`${path}/${name}`, piece), 'NodeExists')
    }
    applied.set(id, pieces)
  }

  // The old updates are deleted only after the new one is stored, so a crash loses nothing.
  async function compact(): Promise<void> {
    const old = [...applied.values()].flat()
    applied.clear()
    await save(Y.encodeStateAsUpdate(doc))
    await Promise.all(old.map((name) => retried(() => keeper.delete(`${path}/${name}`), 'NoNode')))
  }

  async function load(): Promise<void> {
    const names = new Set((await retried(() => keeper.getChildren(path), 'NoNode'))?.children)
    for (const [id, [first = '']] of applied) if (!names.has(first)) applied.delete(id)
    for (const name of names) {
      const [id = '', count] = name.split('_')
      const pieces = piecesOf(id, Number(count))
      if (applied.has(id) || !pieces.every((piece) => names.has(piece))) continue
      const nodes = await Promise.all(
        pieces.map((piece) => retried(() => keeper.getData(`${path}/${piece}`), 'NoNode')),
      )
      // Another page has compacted it, so a later update has its content.
      if (nodes.includes(undefined)) continue
      const update = await new Blob(nodes.map((node) => new Uint8Array(node?.data ?? []))).arrayBuffer()
      await page.untilIdle()
      Y.applyUpdate(doc, new Uint8Array(update), keeper)
      applied.set(id, pieces)
    }
    page.onLoaded()
  }

  // What is typed during a write is merged into the next one.
  const saving = new Promise((_, reject) => {
    const unsaved: Uint8Array[] = []
    let isSaving = false
    const saveAll = async () => {
      isSaving = true
      while (unsaved.length > 0) {
        await save(Y.mergeUpdates(unsaved.splice(0)))
        if (applied.size > UPDATES_MAX) await compact()
      }
      isSaving = false
    }
    doc.on('update', (update: Uint8Array, origin: unknown) => {
      if (origin === keeper) return
      unsaved.push(update)
      if (!isSaving) saveAll().catch(reject)
    })
  })

  async function follow(): Promise<void> {
    await retried(() => keeper.create(path), 'NodeExists')
    const changes = await keeper.watch(path, { recursive: true })
    await load()
    for await (const { type } of changes) if (type !== 'NodeDeleted') await load()
  }

  return Promise.race([saving, follow()])
}
