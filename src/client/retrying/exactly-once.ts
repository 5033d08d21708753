import { textOrEmpty } from '../../base/bytes.ts'
import { hasCode } from '../../base/errors.ts'
import type { Zxid } from '../../base/zxid.ts'
import type { Op, ZnodeClient } from '../api.ts'
import { scopeOf } from '../scope.ts'
import type { CallKind } from '../waiting-calls.ts'
import { unlessRefused } from './after-stop.ts'
import { AsyncMutex } from './async-mutex.ts'
import { nonce, type RecipeContext } from './context.ts'
import { dataOrNull, ensureNode } from './nodes.ts'
import { rethrowAsUncertain, settleOutcome, untilAnswered } from './retry.ts'

const MARKS_ROOT = '/tk/marks'

/**
 * The unused marks of a session. They are reused, so that a session has only as many marks as it
 * has concurrent writes.
 */
const idleMarks = (): Mark[] => []

/**
 * Applies each write exactly once, even if its reply is lost. Each write is a `multi` that also
 * stores a serial number in a *mark*, an ephemeral node of this session. After a lost reply, the
 * mark shows whether the write was applied.
 *
 * Simply retrying a compare-and-set is not enough. If the first attempt succeeded, the retry fails
 * as if another client had changed the node, and the caller then applies its change a second time.
 * Curator's DistributedAtomicLong has this problem.
 */
export class ExactlyOnceWriter {
  readonly #context: RecipeContext
  readonly #kind: CallKind
  readonly #mutex: AsyncMutex

  /** `kind` decides whether a call that gets its turn only in the next session may be refused. */
  constructor(context: RecipeContext, kind: CallKind = 'write') {
    this.#context = context
    this.#kind = kind
    this.#mutex = new AsyncMutex(context.readsOffline)
  }

  /**
   * Applies all operations once, or none, and resolves with the transaction's zxid. Rejects like
   * `multi`, but never with ConnectionLoss. The error's `results` has an extra first entry, for the
   * write of the mark. If the session ends (SessionExpired, Closed) or the signal aborts, the
   * outcome is unknown. Calls run one at a time.
   */
  commit(ops: readonly Op[], signal?: AbortSignal): Promise<Zxid> {
    const write = async (): Promise<Zxid> => {
      const { client, random } = this.#context
      const marks = scopeOf(client).part(idleMarks)
      const mark = marks.pop() ?? new Mark(client, `${MARKS_ROOT}/${nonce(random)}`)
      try {
        return await mark.commit(ops, signal)
      } finally {
        marks.push(mark)
      }
    }
    return this.#mutex.run(this.#kind === 'write' ? unlessRefused(this.#context, write) : write, signal)
  }
}

/** One mark. Its node holds the serial number of the last write that was applied through it. */
class Mark {
  readonly #client: ZnodeClient
  readonly #path: string
  #serial = 0
  /** Whether the mark's node exists. Null if the outcome of the last write is unknown. */
  #exists: boolean | null = false

  constructor(client: ZnodeClient, path: string) {
    this.#client = client
    this.#path = path
  }

  async commit(ops: readonly Op[], signal?: AbortSignal): Promise<Zxid> {
    const serial = String(++this.#serial)
    for (let isRetry = false; ; isRetry = true) {
      // An earlier attempt has an unknown outcome. `settleOutcome` is a `sync`, after which the
      // mark shows whether that attempt was applied.
      if (this.#exists === null) {
        const reading = settleOutcome(this.#client, this.#path, signal).then(() => this.#read(signal))
        const mark = await (isRetry ? reading.catch(rethrowAsUncertain) : reading)
        this.#exists = mark !== null
        if (mark?.serial === serial) return mark.zxid
      }
      const existed = this.#exists
      const mark: Op = existed
        ? { op: 'setData', path: this.#path, data: serial }
        : { op: 'create', path: this.#path, data: serial, mode: 'ephemeral' }
      // The outcome is unknown until the reply arrives, and stays unknown if the signal aborts
      // first.
      this.#exists = null
      try {
        const [first] = await this.#client.multi([mark, ...ops], signal === undefined ? {} : { signal })
        this.#exists = true
        if (first?.op === 'setData') return first.stat.mzxid
        // The result of a `create` has no stat, so read the zxid from the new node.
        return (await this.#read(signal).catch(rethrowAsUncertain))?.zxid ?? this.#client.lastZxid
      } catch (error) {
        if (hasCode(error, 'ConnectionLoss')) continue
        // The transaction was refused, so the mark is unchanged.
        if (!hasCode(error, 'Aborted')) this.#exists = existed
        if (!hasCode(error, 'NoNode') || error.results?.[0] !== 'NoNode') throw error
        // The operation on the mark failed, not one of `ops`: another client has deleted the mark,
        // or the node above it does not exist yet.
        this.#exists = false
        await ensureNode(this.#client, MARKS_ROOT, 'container', signal)
      }
    }
  }

  async #read(signal?: AbortSignal): Promise<{ readonly serial: string; readonly zxid: Zxid } | null> {
    const node = await untilAnswered(this.#client, (call) => dataOrNull(this.#client, this.#path, call), signal)
    return node && { serial: textOrEmpty(node.data), zxid: node.stat.mzxid }
  }
}
