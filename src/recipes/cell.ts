import { hasCode, KeeperError } from '../base/errors.ts'
import { Opaque } from '../base/opaque.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Op, Stat, ZnodeClient } from '../client/api.ts'
import { checkVersion } from '../client/arguments.ts'
import type { WrongNames } from '../client/known-options.ts'
import { valuesAcrossSessions, type WatchedState } from './across-sessions.ts'
import { checkCallback, checkWait, SIGNAL } from './arguments.ts'
import { AsyncMutex } from './async-mutex.ts'
import type { RecipeContext } from './context.ts'
import { pause, type WaitOptions, waitSignal } from './deadline.ts'
import { ExactlyOnceWriter } from './exactly-once.ts'
import { fromJson, toJson } from './json.ts'
import type { Watch } from './node-change.ts'
import { toNodeName } from './node-name.ts'
import { dataOrNull, ensureNode } from './nodes.ts'
import { settleOutcome, untilAnswered } from './retry.ts'

export const CELLS_ROOT = '/tk/cells'

/** A value as it was at `zxid`. `version` counts the writes since its node was created. */
export interface Versioned<T> {
  readonly value: T
  readonly version: number
  readonly zxid: Zxid
  readonly path: string
}

interface Node {
  readonly data: Uint8Array | null
  readonly stat: Stat
}

export interface SetOptions {
  /**
   * Write only over this version; `null`: only where there is no value. Left out, or −1 as in
   * ZooKeeper: in any case.
   */
  readonly ifVersion?: number | null
  readonly signal?: AbortSignal
}

const SET_OPTIONS: WrongNames<SetOptions> = { ...SIGNAL, ifVersion: 'version expectedVersion' }

/** The values that a session changes now. */
const changing = new WeakMap<ZnodeClient, Map<string, { readonly mutex: AsyncMutex; calls: number }>>()

/**
 * Changes of one value by one session run one after the other. If they ran at once, all but one
 * would be refused and would begin again.
 */
async function inTurn<T>(client: ZnodeClient, path: string, step: () => Promise<T>, signal: AbortSignal): Promise<T> {
  const paths = changing.get(client) ?? new Map()
  changing.set(client, paths)
  const turns = paths.get(path) ?? { mutex: new AsyncMutex(), calls: 0 }
  paths.set(path, turns)
  turns.calls++
  try {
    return await turns.mutex.run(step, signal)
  } finally {
    if (--turns.calls === 0) paths.delete(path)
  }
}

/**
 * A value that all pages share, stored as JSON. Every write is applied once or not at all, even if
 * its reply is lost. Curator: SharedValue, DistributedAtomicValue, modeled nodes.
 */
export class Cell<T> extends Opaque {
  readonly path: string
  readonly #context: RecipeContext
  readonly #writer: ExactlyOnceWriter

  /** @internal */
  constructor(context: RecipeContext, name: string, root: string = CELLS_ROOT) {
    super()
    this.#context = context
    this.#writer = new ExactlyOnceWriter(context)
    this.path = `${root}/${toNodeName('name', name)}`
  }

  /**
   * The value as this replica sees it now. Null: there is none, or what is stored is not JSON.
   */
  async get(options: WaitOptions = {}): Promise<Versioned<T> | null> {
    using wait = waitSignal(this.#context.clock, options)
    return this.#versioned(await this.#read(wait.signal))
  }

  /**
   * Writes the value. Rejects with BadVersion (there is another version, or no value), NodeExists
   * (`ifVersion: null`, and there is a value) or BadArguments; or with Aborted or SessionExpired,
   * after which the value may have been written all the same.
   */
  async set(value: T, options: SetOptions = {}): Promise<Versioned<T>> {
    const { ifVersion, signal } = checkWait(options, SET_OPTIONS)
    if (ifVersion !== null) checkVersion(ifVersion, 'ifVersion')
    const text = toJson(value)
    if (typeof ifVersion === 'number' && ifVersion !== -1) {
      try {
        const zxid = await this.#write({ op: 'setData', path: this.path, data: text, version: ifVersion }, signal)
        return { value, version: ifVersion + 1, zxid, path: this.path }
      } catch (error) {
        if (!hasCode(error, 'NoNode')) throw error
        throw new KeeperError('BadVersion', `nothing is there to replace: ${this.path}`, { path: this.path })
      }
    }
    if (ifVersion === null) return this.#setFirst(value, text, signal)
    return this.update(() => value, signal === undefined ? {} : { signal })
  }

  /**
   * Replaces the value by what `change` makes of it. If another page was faster, `change` is called
   * again with the newer value. The result is written once; with Timeout, Aborted or
   * SessionExpired, once or not at all. Rejects with what `change` throws.
   */
  async update(change: (current: T | undefined) => T, options: WaitOptions = {}): Promise<Versioned<T>> {
    checkCallback(change, 'change')
    const { client, clock } = this.#context
    using wait = waitSignal(clock, options)
    return await inTurn(client, this.path, () => this.#change(change, wait.signal), wait.signal)
  }

  /**
   * Removes the value. Idempotent without `ifVersion`. With it, rejects with BadVersion if there is
   * another version, as there is after a first call. The node stays, so that its versions go on
   * counting and no old one fits again.
   */
  async delete(ifVersion = -1): Promise<void> {
    checkVersion(ifVersion, 'ifVersion')
    try {
      await this.#write({ op: 'setData', path: this.path, data: null, version: ifVersion })
    } catch (error) {
      if (!hasCode(error, 'NoNode')) throw error
    }
  }

  /**
   * The value now, then after each change; null as for `get`. If changes come faster than the
   * reader takes them, it gets only the newest. Ends by `break` or `signal`; throws when the
   * `Keeper` has ended.
   */
  async *watch(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<Versioned<T> | null, void, undefined> {
    const { signal } = checkWait(options, SIGNAL)
    const read = async (client: ZnodeClient): Promise<WatchedState<Versioned<T> | null>> => {
      const node = await untilAnswered(client, (call) => dataOrNull(client, this.path, call), signal)
      return { value: this.#versioned(node), zxid: node?.stat.mzxid ?? null }
    }
    // `exists` also watches a node that is missing.
    const isCurrent = async (client: ZnodeClient, { zxid }: WatchedState<unknown>, watch: Watch): Promise<boolean> =>
      ((await client.exists(this.path, { watch }))?.mzxid ?? null) === zxid
    yield* valuesAcrossSessions(this.#context, read, isCurrent, signal)
  }

  async #change(change: (current: T | undefined) => T, signal: AbortSignal): Promise<Versioned<T>> {
    const { client, clock, random } = this.#context
    for (let attempt = 0; ; attempt++) {
      signal.throwIfAborted()
      // A replica that is behind gives an old version, with which the write is refused. So after a
      // refusal the replica must catch up first.
      if (attempt > 0) await settleOutcome(client, this.path, signal)
      const before = await this.#read(signal)
      const value = change(before === null ? undefined : (fromJson(before.data) as T | undefined))
      try {
        if (before === null) return await this.#create(value, toJson(value), signal)
        const { version } = before.stat
        const write: Op = { op: 'setData', path: this.path, data: toJson(value), version }
        return { value, version: version + 1, zxid: await this.#write(write, signal), path: this.path }
      } catch (error) {
        if (!hasCode(error, 'BadVersion', 'NodeExists', 'NoNode')) throw error
      }
      await pause(clock, random, attempt, signal)
    }
  }

  #read(signal?: AbortSignal): Promise<Node | null> {
    const { client } = this.#context
    return untilAnswered(client, (call) => dataOrNull(client, this.path, call), signal)
  }

  /** Writes the value only if there is none: no node, or one that was emptied. */
  async #setFirst(value: T, text: string, signal?: AbortSignal): Promise<Versioned<T>> {
    for (;;) {
      const before = await this.#read(signal)
      if (before === null) return this.#create(value, text, signal)
      if (before.data !== null && before.data.length > 0) {
        throw new KeeperError('NodeExists', `there is a value: ${this.path}`, { path: this.path })
      }
      try {
        return await this.set(value, { ifVersion: before.stat.version, ...(signal && { signal }) })
      } catch (error) {
        if (!hasCode(error, 'BadVersion')) throw error
      }
    }
  }

  async #create(value: T, text: string, signal?: AbortSignal): Promise<Versioned<T>> {
    const { client } = this.#context
    for (;;) {
      try {
        const zxid = await this.#write({ op: 'create', path: this.path, data: text }, signal)
        return { value, version: 0, zxid, path: this.path }
      } catch (error) {
        if (!hasCode(error, 'NoNode')) throw error
        await ensureNode(client, this.path.slice(0, this.path.lastIndexOf('/')), 'persistent', signal)
      }
    }
  }

  #write(op: Op, signal?: AbortSignal): Promise<Zxid> {
    return this.#writer.commit([op], signal)
  }

  #versioned(node: Node | null): Versioned<T> | null {
    const value = node === null ? undefined : fromJson(node.data)
    if (node === null || value === undefined) return null
    return { value: value as T, version: node.stat.version, zxid: node.stat.mzxid, path: this.path }
  }
}
