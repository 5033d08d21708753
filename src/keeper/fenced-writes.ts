// The keeper's writes to the tree. Under a lock or term, they go through a fence: see
// client/fence.ts. Otherwise they go straight to the client.
import { KeeperError } from '../base/errors.ts'
import type { Zxid } from '../base/zxid.ts'
import { unlessAborted } from '../client/abort.ts'
import type { CallOptions, CreateOptions, Data, Op, OpResult, Stat, VersionOptions } from '../client/api.ts'
import { checkData, checkPath, checkSignal, checkVersion } from '../client/arguments.ts'
import { signalOf, VERSION_OPTIONS } from '../client/call-options.ts'
import { copyArgument } from '../client/copy.ts'
import type { Created } from '../client/create.ts'
import { captureFence, type Fence, type FencedSection, isBlind, sectionsOf, type WriteKind } from '../client/fence.ts'
import { checkOptions } from '../client/known-options.ts'
import { sessionError } from '../client/session-error.ts'
import type { Sessions } from '../client/sessions.ts'
import { checkDeletePath } from '../client/transactions.ts'

/** A transaction is blind if one of its operations is, unless it checks the version of that node. */
function kindOf(ops: readonly Op[]): WriteKind {
  const checked = new Set(ops.filter((op) => op.op === 'check' && checkVersion(op) !== -1).map(({ path }) => path))
  return ops.some((op) => isBlind(op) && !checked.has(op.path)) ? 'blind' : 'conditional'
}

export class FencedWrites {
  readonly #sessions: Sessions
  readonly #sections: ReadonlySet<FencedSection>
  /** Resolves when the writes that had to wait have settled. Later ones must not overtake them. */
  #delayed: Promise<unknown> | null = null

  constructor(sessions: Sessions) {
    this.#sessions = sessions
    this.#sections = sectionsOf(sessions.client)
  }

  get #isDirect(): boolean {
    return this.#sections.size === 0 && this.#delayed === null
  }

  create(path: string, data?: Data, options?: CreateOptions): Promise<Created> {
    return this.#isDirect ? this.#sessions.calls.create(path, data, options) : this.#create(path, data, options)
  }

  delete(path: string, options?: VersionOptions): Promise<void> {
    return this.#isDirect ? this.#sessions.calls.delete(path, options) : this.#delete(path, options)
  }

  setData(path: string, data: Data, options?: VersionOptions): Promise<Stat> {
    return this.#isDirect ? this.#sessions.calls.setData(path, data, options) : this.#setData(path, data, options)
  }

  multi(ops: readonly Op[], options?: CallOptions): Promise<readonly OpResult[]> {
    // The client refuses what is not a list of objects.
    const isDirect = this.#isDirect || !Array.isArray(ops) || ops.some((op) => typeof op !== 'object' || op === null)
    return isDirect ? this.#sessions.calls.multi(ops, options) : this.#multi(ops, options)
  }

  async #create(path: string, data: Data | undefined, given: CreateOptions | undefined): Promise<Created> {
    const bytes = copyArgument(data)
    const options = copyArgument(given)
    return this.#inOrder('conditional', [path], checkSignal(options?.signal), async (fence) => {
      const created = await this.#sessions.calls.create(path, bytes, options)
      if (!options?.ifMissing) fence.created(created.path, created.stat.czxid)
      return created
    })
  }

  async #delete(path: string, options: VersionOptions = {}): Promise<void> {
    checkDeletePath(path)
    await this.#single({ op: 'delete', path, version: checkVersion(checkOptions(options, VERSION_OPTIONS)) }, options)
  }

  async #setData(path: string, data: Data, options: VersionOptions = {}): Promise<Stat> {
    checkPath(path)
    const version = checkVersion(checkOptions(options, VERSION_OPTIONS))
    const result = await this.#single({ op: 'setData', path, data: checkData(copyArgument(data)), version }, options)
    return (result as Extract<OpResult, { readonly op: 'setData' }>).stat
  }

  /** Applies one operation as a transaction, and rejects as a call of its own would. */
  async #single(op: Op, { signal }: CallOptions): Promise<OpResult | undefined> {
    try {
      return (await this.#transact([op], checkSignal(signal)))[0]
    } catch (error) {
      if (!(error instanceof KeeperError)) throw error
      const { code, message, outcome, cause } = error
      throw sessionError(code, message, { path: op.path, outcome, cause })
    }
  }

  async #multi(ops: readonly Op[], options: CallOptions = {}): Promise<readonly OpResult[]> {
    return this.#transact(copyArgument(ops), signalOf(options))
  }

  #transact(ops: readonly Op[], signal: AbortSignal | undefined): Promise<readonly OpResult[]> {
    const { calls } = this.#sessions
    const paths = ops.filter(isBlind).map(({ path }) => path)
    return this.#inOrder(kindOf(ops), paths, signal, async (fence) => {
      let results: readonly OpResult[] = []
      await fence.commit(ops, async (fenced): Promise<Zxid> => {
        results = await calls.multi(fenced, signal === undefined ? {} : { signal })
        return results.find((result) => result.op === 'setData')?.stat.mzxid ?? calls.lastZxid
      })
      return results.slice(0, ops.length)
    })
  }

  /** Captures the fence, and starts the write synchronously unless an earlier one has had to wait. */
  async #inOrder<T>(
    kind: WriteKind,
    paths: readonly string[],
    signal: AbortSignal | undefined,
    write: (fence: Fence) => Promise<T>,
  ): Promise<T> {
    using fence = captureFence(this.#sessions.client, kind, paths)
    if (this.#delayed === null && !fence.readsFirst) return await write(fence)
    const written = this.#delayed?.then(() => write(fence)) ?? write(fence)
    const settled = (): void => {
      if (this.#delayed === delayed) this.#delayed = null
    }
    const delayed = written.then(settled, settled)
    this.#delayed = delayed
    return await unlessAborted(written, signal)
  }
}
