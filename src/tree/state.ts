import { utf8 } from '../base/bytes.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { Txn } from '../jute/txns.ts'
import { type Applied, applyTxn, type ZnodeChange } from './apply.ts'
import { Digest, PastDigests } from './digest.ts'
import { CONFIG_PATH } from './path.ts'
import { Quotas } from './quotas.ts'
import { SessionTable } from './sessions.ts'
import { readSnapshot, SnapshotChunks } from './snapshot.ts'
import { ZnodeTree } from './tree.ts'

/** All that replicas must agree on: znodes, sessions, and how far the log was applied. */
export class State {
  readonly #digest = new Digest()
  readonly #pastDigests = new PastDigests()
  readonly tree: ZnodeTree = new ZnodeTree(this.#digest)
  readonly sessions: SessionTable = new SessionTable(this.#digest)
  readonly quotas: Quotas = new Quotas(this.tree)
  #applied: Zxid = ZXID_NONE

  /** The state with which every ensemble begins. */
  static fresh(): State {
    const state = new State()
    state.tree.createSystemNodes()
    return state
  }

  /**
   * Rebuilds the state from the chunks of `snapshot()`. Throws DecodeError if they are malformed.
   */
  static restored(zxid: Zxid, chunks: readonly Uint8Array[]): State {
    const state = new State()
    readSnapshot(state, chunks)
    state.#applied = zxid
    return state
  }

  get applied(): Zxid {
    return this.#applied
  }

  /**
   * A hash of the state, as 16 hexadecimal digits. Replicas at the same `applied` must agree on it.
   */
  get digest(): string {
    return this.#digest.hex
  }

  /**
   * Returns the digest that the state had just after `zxid` was applied. Returns null if that was
   * too long ago, or before this state was restored from a snapshot.
   */
  digestAt(zxid: Zxid): string | null {
    return this.#pastDigests.at(zxid)
  }

  /** Applies a txn. Txns must come in the order of their zxids. */
  apply(zxid: Zxid, txn: Txn): Applied {
    const applied = applyTxn(this, zxid, txn)
    this.#reached(zxid)
    return applied
  }

  /**
   * Puts the ensemble's configuration into /zookeeper/config. An empty text changes nothing there.
   */
  applyConfig(zxid: Zxid, text: string): Applied {
    const changes: ZnodeChange[] = []
    const before = this.tree.get(CONFIG_PATH)
    // The text is empty for a log entry that only sets the log's format, and not the voters.
    if (before !== undefined && text !== '') {
      const { acl } = this.tree.setData(CONFIG_PATH, utf8(text), before.version + 1, zxid, before.mtime)
      changes.push({ type: 'NodeDataChanged', path: CONFIG_PATH, acl })
    }
    this.#reached(zxid)
    return { error: 0, outcomes: [], changes }
  }

  #reached(zxid: Zxid): void {
    this.#applied = zxid
    this.#pastDigests.add(zxid, this.#digest)
  }

  /**
   * Returns a snapshot of the state as it is now. This call copies only the sessions and their
   * cached replies. The cost for the znodes is paid later, as the chunks are read.
   */
  snapshot(): SnapshotChunks {
    const sessions = [...this.sessions.values()].map((session) => ({
      session,
      replies: this.sessions.replies(session.id)?.fields,
    }))
    return new SnapshotChunks(this.tree.freeze(), sessions)
  }
}
