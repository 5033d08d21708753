import { FORGET_AFTER, NODES_MAX } from './limits.ts'
import type { Announcement, NodeId, Stream } from './messages.ts'

/** A node's latest announcement, and its *streams* (the channels that it has open) by id. */
interface Known {
  readonly announcement: Announcement
  readonly streams: ReadonlyMap<number, Stream>
  /** When the node became unreachable, or null while there is a route to it. */
  lostAt: number | null
}

/**
 * The neighbours to which a broadcast is forwarded. A neighbour's value is true if at least one of
 * the pages that get the broadcast through it is visible.
 */
type Onward = ReadonlyMap<NodeId, boolean>

const NONE: readonly NodeId[] = []

/**
 * The link-state database of the channel protocol, which carries messages between pages. The nodes
 * of the graph are pages and replicas. Each node announces its links, so all nodes know the same
 * graph, and compute the same shortest-path tree for each sender. A message therefore crosses each
 * link at most once, and routing needs no leader.
 */
export class Routes {
  readonly #self: NodeId
  readonly #known = new Map<NodeId, Known>()
  /** The cached shortest-path tree of each sender, as a map from each node to its predecessor. */
  readonly #trees = new Map<NodeId, ReadonlyMap<NodeId, NodeId>>()
  /** The cached results of `toAll`, by sender and channel. */
  readonly #toAll = new Map<string, Onward>()

  constructor(self: NodeId) {
    this.#self = self
  }

  /**
   * Stores an announcement. Returns false if it is not newer than the stored one, or if there are
   * too many nodes. Announcements are ordered by `life`, which increases when the node restarts,
   * and then by `version`.
   */
  learn(announcement: Announcement): boolean {
    const { node, life, version, streams, links } = announcement
    const before = this.#known.get(node)
    const old = before?.announcement
    if (
      old === undefined
        ? this.#known.size >= NODES_MAX
        : life < old.life || (life === old.life && version <= old.version)
    )
      return false
    const byId = new Map(streams.map((one) => [one.id, one]))
    this.#known.set(node, { announcement, streams: byId, lostAt: before?.lostAt ?? null })
    this.#toAll.clear()
    if (String(old?.links) !== String(links)) this.#trees.clear()
    return true
  }

  get announcements(): readonly Announcement[] {
    return [...this.#known.values()].map(({ announcement }) => announcement)
  }

  of(node: NodeId): Announcement | undefined {
    return this.#known.get(node)?.announcement
  }

  streamOf(node: NodeId, id: number): Stream | undefined {
    return this.#known.get(node)?.streams.get(id)
  }

  /** True if there is a route to this node. */
  reaches(node: NodeId): boolean {
    return this.#treeOf(this.#self).has(node)
  }

  /** Returns the neighbours to which this node forwards a broadcast of `from` in a channel. */
  toAll(from: NodeId, channel: string): Onward {
    const key = `${from} ${channel}`
    const known = this.#toAll.get(key)
    if (known !== undefined) return known
    const routes = new Map<NodeId, boolean>()
    for (const { node, streams, hidden } of this.announcements) {
      if (!streams.some((one) => one.channel === channel && !one.ended)) continue
      const neighbour = this.toOne(from, node)
      if (neighbour !== null) routes.set(neighbour, !hidden || routes.get(neighbour) === true)
    }
    this.#toAll.set(key, routes)
    return routes
  }

  /**
   * Returns the next hop for messages from `from` to `to`, or null if this node is not on their
   * route.
   */
  toOne(from: NodeId, to: NodeId): NodeId | null {
    const tree = this.#treeOf(from)
    // Walk from the receiver back towards the sender, until this node is the predecessor.
    for (let at: NodeId | undefined = to; at !== undefined && at !== this.#self;) {
      const before = tree.get(at)
      if (before === this.#self) return at
      at = before
    }
    return null
  }

  /** Removes nodes that have been unreachable for `FORGET_AFTER`. */
  ticked(now: number): void {
    for (const [node, known] of this.#known) {
      known.lostAt = node === this.#self || this.reaches(node) ? null : (known.lostAt ?? now)
      if (known.lostAt !== null && now - known.lostAt > FORGET_AFTER) this.#known.delete(node)
    }
  }

  /** True if `node` has announced a link to `other`. */
  #announced(node: NodeId, other: NodeId): boolean {
    return this.of(node)?.links.includes(other) === true
  }

  #treeOf(from: NodeId): ReadonlyMap<NodeId, NodeId> {
    let tree = this.#trees.get(from)
    if (tree === undefined) {
      tree = this.#grow(from)
      this.#trees.set(from, tree)
    }
    return tree
  }

  /**
   * Builds the shortest-path tree from `from` by breadth-first search. A link counts only if both
   * of its ends have announced it.
   */
  #grow(from: NodeId): ReadonlyMap<NodeId, NodeId> {
    // `before` maps each node to its predecessor. `reached` is the current level of the search.
    const before = new Map<NodeId, NodeId>()
    let reached: NodeId[] = [from]
    while (reached.length > 0) {
      const next = new Map<NodeId, NodeId>()
      for (const node of reached) {
        for (const other of this.of(node)?.links ?? NONE) {
          if (other === from || before.has(other) || !this.#announced(other, node)) continue
          const rival = next.get(other)
          if (rival === undefined || rankOf(other, node) < rankOf(other, rival)) next.set(other, node)
        }
      }
      for (const [node, by] of next) before.set(node, by)
      reached = [...next.keys()]
    }
    return before
  }
}

/**
 * Breaks ties between equally short routes: the node `by` with the lowest rank forwards to `to`.
 * The hash is deterministic, so all nodes agree, and it spreads the load about evenly.
 */
const rankOf = (to: number, by: number): number => (((by % 65521) * ((to % 65519) + 1)) % 65537) + (by % 65521) / 65521
