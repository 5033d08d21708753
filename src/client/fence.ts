// Makes a lock protect its data. A *section* is the time in which a program works under a hold: until
// its callback settles, or it calls `release`. A keeper cannot tell which code makes a write, so each
// write belongs to all sections that are open when it is called. Together they are its *fence*.
import { hasCode, KeeperError } from '../base/errors.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Op, ZnodeClient } from './api.ts'

/** What a fence needs of a section. `Section` in the recipes implements it. */
export interface FencedSection {
  /** Names the hold in messages, such as `the lock "stock"`. */
  readonly what: string
  /** The path of the hold's node. */
  readonly path: string
  /**
   * - `held`: as far as the page knows, the node exists. Writes carry its guard.
   * - `lost`: the node is gone. Blind writes are refused.
   * - `abandoned`: it has long been gone, and the section has not ended. Blind writes are refused
   *   only for nodes that may hold the next holder's data.
   */
  readonly state: 'held' | 'lost' | 'abandoned'
  /** Delays the release of the hold until the returned function is called. */
  retain(): () => void
  /** Records a write of this page, and whether it carried the hold's guard. */
  wrote(paths: readonly string[], zxid: Zxid, proof: 'guarded' | 'unguarded'): void
  /** True if a node's last change, at `mzxid`, cannot be a later holder's. */
  owns(path: string, mzxid: Zxid): boolean
  /** Records that the node is gone, and returns the error for a refused write. */
  refusal(): Error
}

/**
 * A `blind` write replaces or deletes data, and its caller has named no version. Only such a write
 * can overwrite the next holder's data, so a `conditional` one is never refused.
 */
export type WriteKind = 'blind' | 'conditional'

/** Limits the size of a transaction. See `Fence.commit` for which guards are left out. */
const GUARDS_MAX = 256

/** The open sections of one keeper. They outlive its sessions. */
export class Fences {
  readonly sections: Set<FencedSection> = new Set()
  readonly #reader: () => Pick<ZnodeClient, 'exists'>

  /** `reader` returns a client whose reads continue in the next session. */
  constructor(reader: () => Pick<ZnodeClient, 'exists'>) {
    this.#reader = reader
  }

  /** Call this synchronously when a write is called, and dispose of the result when it settles. */
  capture(kind: WriteKind): Fence {
    return this.sections.size === 0 ? NO_FENCE : new Fence([...this.sections], kind, this.#reader())
  }

  /**
   * Call this synchronously when a write without a version is called. If it returns an error, the
   * write rejects with that instead of continuing in the next session.
   */
  refusalAfterExpiry(): (() => KeeperError) | null {
    for (const { state, what } of this.sections) {
      if (state !== 'held') continue
      const message = `the session has ended while this page held ${what}: acquire it again, and repeat the write`
      return () => new KeeperError('SessionExpired', message, { outcome: 'not-applied' })
    }
    return null
  }
}

/** The sections of one write. Their holds are not released before it is disposed of. */
export class Fence implements Disposable {
  readonly #sections: readonly FencedSection[]
  /** The sections that were abandoned at the call. Waiting does not make a write more acceptable. */
  readonly #abandoned: readonly FencedSection[]
  readonly #kind: WriteKind
  readonly #reader: Pick<ZnodeClient, 'exists'> | null
  readonly #retained: (() => void)[]

  constructor(sections: readonly FencedSection[], kind: WriteKind, reader: Pick<ZnodeClient, 'exists'> | null) {
    this.#sections = sections
    this.#abandoned = sections.filter(({ state }) => state === 'abandoned')
    this.#kind = kind
    this.#reader = reader
    this.#retained = sections.map((section) => section.retain())
  }

  /** True if the write was called under no hold, so that `commit` only calls `send`. */
  get isEmpty(): boolean {
    return this.#sections.length === 0
  }

  /** True if `commit` may read before it calls `send`. Otherwise it calls `send` synchronously. */
  get readsFirst(): boolean {
    return this.#kind === 'blind' && this.#abandoned.length > 0
  }

  /**
   * Calls `send` with the operations, followed by the guards. `send` applies them in one
   * transaction, and resolves with its zxid. Rejects with a LockLostError if the write is refused.
   */
  commit(ops: readonly Op[], send: (ops: readonly Op[]) => Promise<Zxid>): Promise<Zxid> {
    return this.isEmpty ? send(ops) : this.#commit(ops, send)
  }

  async #commit(ops: readonly Op[], send: (ops: readonly Op[]) => Promise<Zxid>): Promise<Zxid> {
    const checked = new Set(ops.filter(({ op }) => op === 'check').map(({ path }) => path))
    const others = this.#kind === 'blind' ? this.#sections.filter(({ path }) => !checked.has(path)) : []
    // A write with a guard of its own has said whose it is, so earlier losses do not concern it.
    const hasGuard = this.#sections.some(({ path }) => checked.has(path))
    const lost = others.find((section) => section.state !== 'held' && !this.#abandoned.includes(section))
    if (lost !== undefined && !hasGuard) throw lost.refusal()
    // One guard covers the end of a session. The others only cover locks that are taken away.
    const guarded = others.filter(({ state }) => state === 'held').slice(0, GUARDS_MAX)
    const guards = guarded.map(({ path }): Op => ({ op: 'check', path }))
    const pinned = this.readsFirst && !hasGuard ? await this.#pinVersions(ops) : ops
    try {
      const zxid = await send([...pinned, ...guards])
      const paths = ops.filter(({ op }) => op === 'create' || op === 'setData').map(({ path }) => path)
      for (const section of this.#sections) section.wrote(paths, zxid, guarded.includes(section) ? 'guarded' : 'unguarded')
      return zxid
    } catch (error) {
      if (!(error instanceof KeeperError)) throw error
      const failed = guarded.find(({ path, state }) =>
        hasCode(error, 'SessionExpired')
          ? state !== 'held' && error.outcome !== 'unknown'
          : error.code === 'NoNode' && error.path === path,
      )
      const wasPinned = error.code === 'BadVersion' && pinned.some((op, at) => op !== ops[at] && op.path === error.path)
      const refusing = wasPinned ? this.#abandoned[0] : failed
      if (refusing !== undefined) throw refusing.refusal()
      if (error.results === undefined) throw error
      throw Object.assign(error, { results: error.results.slice(0, error.results.length - guards.length) })
    }
  }

  /**
   * Throws if a later holder may have written one of the nodes. Otherwise gives each blind operation
   * its node's version, so that this still holds when the write is applied.
   */
  async #pinVersions(ops: readonly Op[]): Promise<readonly Op[]> {
    const pin = async (op: Op, at: number): Promise<Op> => {
      if (op.op !== 'setData' && op.op !== 'delete') return op
      if (ops.findIndex((other) => other.op !== 'check' && other.path === op.path) < at) return op
      const stat = await this.#reader?.exists(op.path)
      const overtaken = stat && this.#abandoned.find((section) => !section.owns(op.path, stat.mzxid))
      if (overtaken) throw overtaken.refusal()
      // If the node is missing, no version matches one that is created meanwhile.
      const version = stat?.version ?? 2 ** 31 - 1
      return isBlind(op) ? { ...op, version, ifVersion: version } : op
    }
    return Promise.all(ops.map(pin))
  }

  [Symbol.dispose](): void {
    for (const end of this.#retained.splice(0)) end()
  }
}

/** The fence of a write that was called under no hold, or that overwrites nobody's data. */
export const NO_FENCE: Fence = new Fence([], 'conditional', null)

/** True if the operation replaces or deletes a node, whatever its version is. */
export const isBlind = (op: Op): boolean =>
  (op.op === 'setData' || op.op === 'delete') && (op.version ?? op.ifVersion ?? -1) === -1
