import { KeeperError } from '../base/errors.ts'
import type { FileKeeper, FileRef, KeepOptions, KeptFile } from '../files/api.ts'
import { nonce, type Random } from '../recipes/context.ts'

/** Keeps the files of tasks in memory, until the ensemble is closed. */
export class MemoryFiles implements FileKeeper {
  readonly #random: Random
  readonly #files = new Map<string, Blob>()

  constructor(random: Random) {
    this.#random = random
  }

  async keep(content: Blob, _owner: string, { onProgress }: KeepOptions = {}): Promise<KeptFile> {
    const id = nonce(this.#random)
    const { size, type } = content
    this.#files.set(id, content)
    onProgress?.({ done: size, total: size })
    return {
      ref: { id, digest: '', size, type, name: 'name' in content ? String(content.name) : null },
      ops: [],
      drop: async () => void this.#files.delete(id),
    }
  }

  async open({ id, name, type }: FileRef): Promise<File> {
    const content = this.#files.get(id)
    if (content === undefined) throw new KeeperError('StorageFailed', 'The file belongs to another ensemble.')
    return new File([content], name ?? '', { type })
  }
}
