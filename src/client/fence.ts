// Makes a lock protect its data. A *section* is the time in which a program works under a hold: until
// its callback settles, or it calls `release`. A keeper cannot tell which code makes a write, so each
// write belongs to all sections that are open when it is called. Together they are its *fence*.
import { hasCode, KeeperError } from '../base/errors.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Op, Stat, ZnodeClient } from './api.ts'
import { scopeOf } from './scope.ts'

type ReadStat = (path: string) => Promise<Stat | null>

/** What a fence needs of a section. `Section` in the recipes implements it. */
export interface FencedSection {
  /** The path of the hold's node. */
  readonly path: string
  /**
   * - `held`: as far as the page knows, the node exists. Writes carry its guard.
   * - `lost`: the node is gone. Blind writes are refused.
   * - `abandoned`: it has long been gone, and the section has not ended. Blind writes are refused
   *   only for nodes that may hold the next holder's data.
   */
  readonly state: 'held' | 'lost' | 'abandoned'
  /** False if the section cannot refuse a write to these nodes, which then does not belong to it. */
  concerns(paths: readonly string[]): boolean
  /** Records that the program reads the node. */
  noteRead(path: string): void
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

const newSections = (): Set<FencedSection> => new Set()

/** Returns the open sections of the client's keeper, which outlive its sessions. */
export const sectionsOf = (client: ZnodeClient): Set<FencedSection> => scopeOf(client).keeper.part(newSections)

/**
 * Call this synchronously when a write is called, and dispose of the result when it settles. `paths`
 * are its nodes. A write that reads its node itself names none.
 */
export function captureFence(client: ZnodeClient, kind: WriteKind, paths: readonly string[] = []): Fence {
  const sections = [...sectionsOf(client)].filter((section) => section.concerns(paths))
  return sections.length === 0 ? NO_FENCE : new Fence(sections, kind, (path) => statOf(client, path))
}

/** Call this when the program reads a node's data, on which a later write may build. */
export function noteRead(client: ZnodeClient, path: string): void {
  for (const section of sectionsOf(client)) section.noteRead(path)
}

/** Reads in the keeper's current session, which may be a later one than that of `client`. */
async function statOf(client: ZnodeClient, path: string): Promise<Stat | null> {
  const read = (current: ZnodeClient): Promise<Stat | null> => current.exists(path)
  for (;;) {
    try {
      return await (scopeOf(client).keeper.waiting?.repeat(read, 'other') ?? read(client))
    } catch (error) {
      // The next read waits for the connection.
      if (!hasCode(error, 'ConnectionLoss')) throw error
    }
  }
}

/** The sections of one write. Their holds are not released before it is disposed of. */
export class Fence implements Disposable {
  readonly #sections: readonly FencedSection[]
  /** The sections that were abandoned at the call. Waiting does not make a write more acceptable. */
  readonly #abandoned: readonly FencedSection[]
  readonly #kind: WriteKind
  readonly #stat: ReadStat
  readonly #retained: (() => void)[]

  constructor(sections: readonly FencedSection[], kind: WriteKind, stat: ReadStat) {
    this.#sections = sections
    this.#abandoned = sections.filter(({ state }) => state === 'abandoned')
    this.#kind = kind
    this.#stat = stat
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

  /** True if both writes were called under the same holds, so that they may share a transaction. */
  isLike(other: Fence): boolean {
    const same = (a: readonly FencedSection[], b: readonly FencedSection[]): boolean =>
      a.length === b.length && a.every((section, at) => section === b[at])
    return same(this.#sections, other.#sections) && same(this.#abandoned, other.#abandoned)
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
    const guarded = others.filter(({ state }) => state === 'held')
    const guards = guarded.map(({ path }): Op => ({ op: 'check', path }))
    const pins = this.readsFirst && !hasGuard
    const pinned = pins ? await this.#pinVersions(ops) : ops
    try {
      const zxid = await send([...pinned, ...guards])
      const paths = ops.filter(({ op }) => op === 'create' || op === 'setData').map(({ path }) => path)
      for (const section of this.#sections) {
        // A loss is reported before the reply to any later write. After it, a write that was not
        // pinned may have built on the next holder's data, so its nodes do not become this page's.
        if (section.state === 'held') section.wrote(paths, zxid, guarded.includes(section) ? 'guarded' : 'unguarded')
        else if (pins && this.#abandoned.includes(section)) section.wrote(paths, zxid, 'unguarded')
      }
      return zxid
    } catch (error) {
      if (!(error instanceof KeeperError)) throw error
      const { code, outcome } = error
      const failed = guarded.find(({ path, state }) =>
        code === 'SessionExpired'
          ? state !== 'held' && outcome !== 'unknown'
          : code === 'NoNode' && error.path === path,
      )
      const wasPinned = code === 'BadVersion' && pinned.some((op, at) => op !== ops[at] && op.path === error.path)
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
      const stat = await this.#stat(op.path)
      if (stat !== null) this.checkChange(op.path, stat.mzxid)
      // If the node is missing, no version matches one that is created meanwhile.
      const version = stat?.version ?? 2 ** 31 - 1
      return isBlind(op) ? { ...op, version, ifVersion: version } : op
    }
    return Promise.all(ops.map(pin))
  }

  /** Throws if a change of the node at this zxid may be that of a later holder. */
  checkChange(path: string, zxid: Zxid): void {
    const overtaken = this.#abandoned.find((section) => !section.owns(path, zxid))
    if (overtaken !== undefined) throw overtaken.refusal()
  }

  /** Records that this page has created a node, for a write that is no transaction. */
  created(path: string, zxid: Zxid): void {
    for (const section of this.#sections) section.wrote([path], zxid, 'unguarded')
  }

  [Symbol.dispose](): void {
    for (const end of this.#retained.splice(0)) end()
  }
}

/** The fence of a write that was called under no hold, or that overwrites no data. */
export const NO_FENCE: Fence = new Fence([], 'conditional', async () => null)

/** True if the operation replaces or deletes a node, whatever its version is. */
export const isBlind = (op: Op): boolean =>
  (op.op === 'setData' || op.op === 'delete') && (op.version ?? op.ifVersion ?? -1) === -1
