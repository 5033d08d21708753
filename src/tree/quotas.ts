import { textOrEmpty, utf8 } from '../base/bytes.ts'
import { PathLengths } from './lengths.ts'
import { QUOTA_PATH } from './path.ts'
import type { ZnodeTree } from './tree.ts'

const LIMITS_NODE = '/zookeeper_limits'
const STATS_NODE = '/zookeeper_stats'

/**
 * The content of a limits or statistics node, such as `count=2,bytes=15`. A missing field is −1,
 * which for a limit means none. ZooKeeper: StatsTrack.
 */
interface Track {
  readonly count: number
  readonly bytes: number
  readonly countHardLimit: number
  readonly byteHardLimit: number
}

function parseTrack(data: Uint8Array | null): Track {
  const found = new Map<string, number>()
  for (const part of textOrEmpty(data).split(/[,;]/)) {
    const [key = '', value = ''] = part.split('=')
    if (/^-?\d+$/.test(value)) found.set(key, Number(value))
  }
  const of = (key: string): number => found.get(key) ?? -1
  return {
    count: of('count'),
    bytes: of('bytes'),
    countHardLimit: of('countHardLimit'),
    byteHardLimit: of('byteHardLimit'),
  }
}

/**
 * Tracks the usage of subtrees, in ZooKeeper's own format: the limits of `/a` are in
 * /zookeeper/quota/a/zookeeper_limits, and its usage in zookeeper_stats next to that. For each path
 * only the nearest quota applies: its own, or else that of its closest ancestor with one. The
 * statistics are derived from the txns alone, so all replicas agree on them.
 */
export class Quotas {
  readonly #tree: ZnodeTree
  /** The paths that have limits. */
  readonly #limited = new Set<string>()
  /** The lengths of those paths, to skip ancestors that cannot have limits. */
  readonly #lengths = new PathLengths()
  /**
   * Caches the parsed limits, keyed by the data of the limits node. That data may be as large as a
   * packet, so parsing it for each write could be slow.
   */
  readonly #read = new WeakMap<Uint8Array, Track>()

  constructor(tree: ZnodeTree) {
    this.#tree = tree
  }

  /** Called for each created or restored node. If it is a limits node, activates its quota. */
  addLimits(path: string): void {
    const limited = this.#limitedBy(path)
    if (limited === null || this.#limited.has(limited)) return
    this.#limited.add(limited)
    this.#lengths.add(limited)
  }

  created(path: string, bytes: number): void {
    this.addLimits(path)
    if (path.startsWith(`${QUOTA_PATH}/`) && path.endsWith(STATS_NODE)) {
      this.#recount(path.slice(QUOTA_PATH.length, -STATS_NODE.length))
    }
    this.used(path, 1, bytes)
  }

  removed(path: string, bytes: number): void {
    const limited = this.#limitedBy(path)
    if (limited !== null && this.#limited.delete(limited)) this.#lengths.delete(limited)
    this.used(path, -1, -bytes)
  }

  /**
   * Adds `count` nodes and `bytes` bytes to the usage of the quota that applies to `path`, if there
   * is one. Both may be negative.
   */
  used(path: string, count: number, bytes: number): void {
    const limited = this.#above(path)
    if (limited === null || (count === 0 && bytes === 0)) return
    const stats = this.#tree.get(`${QUOTA_PATH}${limited}${STATS_NODE}`)
    if (stats === undefined) return
    const before = parseTrack(stats.data)
    this.#tree.setStatistics(stats.path, track(before.count + count, before.bytes + bytes))
  }

  /**
   * True if this increase would exceed a hard limit. As in ZooKeeper, only committed usage counts.
   */
  exceeded(path: string, count: number, bytes: number): boolean {
    if (path.startsWith('/zookeeper/')) return false
    const limited = this.#above(path)
    if (limited === null) return false
    const limits = this.#tree.get(`${QUOTA_PATH}${limited}${LIMITS_NODE}`)
    const stats = this.#tree.get(`${QUOTA_PATH}${limited}${STATS_NODE}`)
    if (limits === undefined || stats === undefined) return false
    const { countHardLimit, byteHardLimit } = this.#limitsIn(limits.data)
    const usage = parseTrack(stats.data)
    return (
      (count > 0 && countHardLimit > -1 && usage.count + count > countHardLimit) ||
      (bytes > 0 && byteHardLimit > -1 && usage.bytes + bytes > byteHardLimit)
    )
  }

  #limitsIn(data: Uint8Array | null): Track {
    const before = data === null ? undefined : this.#read.get(data)
    if (before !== undefined) return before
    const limits = parseTrack(data)
    if (data !== null) this.#read.set(data, limits)
    return limits
  }

  /** If `path` is a limits node, returns the path that it limits. Otherwise null. */
  #limitedBy(path: string): string | null {
    if (!path.endsWith(LIMITS_NODE) || !path.startsWith(`${QUOTA_PATH}/`)) return null
    return path.slice(QUOTA_PATH.length, -LIMITS_NODE.length)
  }

  /** Returns this path or its nearest ancestor that has limits, or null. */
  #above(path: string): string | null {
    if (this.#limited.size === 0) return null
    let at: string | null = path
    while (at !== null && !this.#limited.has(at)) at = this.#lengths.above(path, at.length)
    return at
  }

  /** Initializes a new statistics node from the current size of the subtree at `path`. */
  #recount(path: string): void {
    const root = this.#tree.get(path)
    if (root === undefined) return
    const { below = 0, bytes = 0 } = root.children ?? {}
    const stats = track(below + 1, bytes + (root.data?.length ?? 0))
    this.#tree.setStatistics(`${QUOTA_PATH}${path}${STATS_NODE}`, stats)
  }
}

const track = (count: number, bytes: number): Uint8Array => utf8(`count=${count},bytes=${bytes}`)
