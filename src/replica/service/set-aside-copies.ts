import type { EnsembleId } from '../../base/ids.ts'
import { Server } from '../../sessions/server.ts'
import { readCopy, removeCopy, type StoredCopy, storedCopies } from '../../storage/copies.ts'

/**
 * The trees of one ensemble that this browser has set aside, because the ensemble went on without
 * some of what they hold. They are read as a page reads its own data while it waits for a session.
 */
export class SetAsideStore {
  readonly #databases: IDBFactory
  readonly #name: string
  readonly #ensemble: EnsembleId
  /** The copy that was read last, because a page reads many nodes of one. */
  #open: { readonly id: string; readonly tree: Promise<Server | null> } | null = null

  constructor(databases: IDBFactory, name: string, ensemble: EnsembleId) {
    this.#databases = databases
    this.#name = name
    this.#ensemble = ensemble
  }

  /** The newest first. */
  list(): Promise<readonly StoredCopy[]> {
    return storedCopies(this.#databases, this.#name, this.#ensemble)
  }

  /**
   * Answers reads from this copy, as `ReplicaServer.answerOffline` does. Null: the packet is no
   * read that all may make, or the copy was removed.
   */
  async answer(id: string, packets: readonly Uint8Array[]): Promise<readonly (Uint8Array | null)[]> {
    if (this.#open?.id !== id) this.#open = { id, tree: this.#read(id) }
    const tree = await this.#open.tree
    return packets.map((packet) => tree?.answerOffline(packet) ?? null)
  }

  async remove(id: string): Promise<void> {
    if (this.#open?.id === id) this.#open = null
    await removeCopy(this.#databases, id)
  }

  async #read(id: string): Promise<Server | null> {
    const copy = await readCopy(this.#databases, id)
    if (copy === null) return null
    const server = new Server()
    server.restore(copy.zxid, copy.chunks)
    return server
  }
}
