import { hasCode } from '../base/errors.ts'
import type { ZnodeClient } from '../client/api.ts'
import { untilAnswered } from '../recipes/retry.ts'
import type { UnknownFields } from '../task-model/records/fields.ts'
import { encodeWorker, readWorker, type WorkerRecord } from '../task-model/records/worker-record.ts'

/** Rewrites a worker's znode, and keeps the fields that a later release has added to it. */
export class WorkerNode {
  #version = 0
  #unknown: UnknownFields

  /** Calls must not overlap. The node is read only if this object has not written it last. */
  async write(client: ZnodeClient, path: string, record: WorkerRecord): Promise<void> {
    for (;;) {
      const data = encodeWorker({ ...record, unknown: this.#unknown })
      try {
        const stat = await untilAnswered(client, () => client.setData(path, data, { version: this.#version }))
        this.#version = stat.version
        return
      } catch (error) {
        if (!hasCode(error, 'BadVersion')) throw error
      }
      const stored = await untilAnswered(client, () => client.getData(path))
      this.#version = stored.stat.version
      this.#unknown = readWorker(stored.data).unknown
    }
  }
}
