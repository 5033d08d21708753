import type { PreparedChange } from '../base/prepared-change.ts'
import type { Zxid } from '../base/zxid.ts'
import type { TreeTxn, Txn } from '../jute/txns.ts'

/**
 * Collects the changes below one path as the leader *prepares* them: turns requests into txns,
 * which are not committed yet. The task dispatcher, which runs in the leader's process, uses them
 * to act without waiting for the commit.
 */
export class PreparedChanges {
  readonly #below: string
  #changes: PreparedChange[] = []

  /** Collects changes to the descendants of the path `below`, but not to that znode itself. */
  constructor(below: string) {
    this.#below = `${below}/`
  }

  add(zxid: Zxid, { body, time }: Txn): void {
    if (body.kind === 'multi') for (const op of body.ops) this.#addOne(zxid, op, time)
    else if (body.kind === 'closeSession') {
      for (const path of body.paths) this.#addOne(zxid, { kind: 'delete', path }, time)
    } else if (body.kind === 'create' || body.kind === 'delete' || body.kind === 'setData') {
      this.#addOne(zxid, body, time)
    }
  }

  #addOne(zxid: Zxid, txn: TreeTxn, time: number): void {
    if (txn.kind === 'check' || txn.kind === 'setACL' || !txn.path.startsWith(this.#below)) return
    const { kind, path } = txn
    const data = txn.kind === 'delete' ? null : txn.data
    const version = txn.kind === 'setData' ? txn.version : 0
    this.#changes.push({ kind, path, data, version, zxid, time })
  }

  take(): readonly PreparedChange[] {
    const changes = this.#changes
    if (changes.length > 0) this.#changes = []
    return changes
  }
}
