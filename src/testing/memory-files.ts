import { KeeperError } from '../base/errors.ts'
import type { FileKeeper, FileRef, StoredRef } from '../files/api.ts'

/**
 * The file store of a TestEnsemble, the in-memory ensemble for an application's tests. It keeps the
 * files in tasks' inputs and results until the ensemble is closed.
 */
export class MemoryFiles implements FileKeeper {
  readonly browser = 'test'
  readonly #files = new Map<string, Blob>()

  async store(content: Blob, id: string): Promise<StoredRef> {
    const { size, type } = content
    this.#files.set(id, content)
    const name = 'name' in content ? String(content.name) : null
    return { ref: { id, digest: '', size, type, name }, holders: [this.browser] }
  }

  async copy(): Promise<null> {
    return null
  }

  /** Does nothing, because a task may still refer to the file. */
  async drop(): Promise<void> {}

  async has({ id }: FileRef): Promise<boolean> {
    return this.#files.has(id)
  }

  async open({ id, name, type }: FileRef): Promise<File> {
    const content = this.#files.get(id)
    if (content === undefined) throw new KeeperError('StorageFailed', 'The file belongs to another ensemble.')
    return new File([content], name ?? '', { type })
  }
}
