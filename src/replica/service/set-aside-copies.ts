import type { EnsembleId } from '../../base/ids.ts'
import { Server } from '../../sessions/server.ts'
import { readCopy, removeCopy, type StoredCopy, storedCopies } from '../../storage/copies.ts'

/**
 * Read access to set-aside copies: snapshots of the tree that this browser saved because the
 * ensemble continued without some of their data, as after a restore from a backup. They answer the
 * same sessionless reads as a replica does while its page waits for a session.
 */
export class SetAsideStore {
  readonly #databases: IDBFactory
  readonly #name: string
  readonly #ensemble: EnsembleId
  /** Caches the copy that was read last, because a page usually reads many nodes of one copy. */
  #open: { readonly id: string; readonly tree: Promise<Server | null> } | null = null

  constructor(databases: IDBFactory, name: string, ensemble: EnsembleId) {
    this.#databases = databases
    this.#name = name
    this.#ensemble = ensemble
  }

  /** Lists the copies, newest first. */
  list(): Promise<readonly StoredCopy[]> {
    return storedCopies(this.#databases, this.#name, this.#ensemble)
  }

  /**
   * Answers read requests from a copy, like `ReplicaServer.answerOffline`. An answer is null if the
   * request needs a session, if the node's ACL does not let everyone read it, or if the copy was
   * removed.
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
