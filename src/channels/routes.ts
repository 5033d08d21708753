import { FORGET_AFTER, NODES_MAX } from './limits.ts'
import type { Announcement, NodeId, Stream } from './messages.ts'

interface Known {
  readonly announcement: Announcement
  readonly streams: ReadonlyMap<number, Stream>
  /** When there was no route to it any more; null while there is one. */
  lostAt: number | null
}

/** Neighbours, and for each: is a page behind it that is visible and has the channel open? */
type Onward = ReadonlyMap<NodeId, boolean>

const NONE: readonly NodeId[] = []

/**
 * The link-state database: all nodes, and the routes between them. Each node announces its links,
 * so all know the same graph. In it, each makes the same tree of shortest paths from a sender. So a
 * message crosses each link once, and no replica has to lead.
 */
export class Routes {
  readonly #self: NodeId
  readonly #known = new Map<NodeId, Known>()
  /** For each sender, the node before each other one on the route to it. */
  readonly #trees = new Map<NodeId, ReadonlyMap<NodeId, NodeId>>()
  readonly #toAll = new Map<string, Onward>()

  constructor(self: NodeId) {
    this.#self = self
  }

  /** Returns false if this is known already, or if there are too many nodes. */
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

  /** Is there a route to this node? */
  reaches(node: NodeId): boolean {
    return this.#treeOf(this.#self).has(node)
  }

  /** The neighbours to which this node passes on what `from` says in a channel. */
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
   * The neighbour to which this node forwards messages of `from` for `to`, if it is on the route.
   */
  toOne(from: NodeId, to: NodeId): NodeId | null {
    const tree = this.#treeOf(from)
    for (let at: NodeId | undefined = to; at !== undefined && at !== this.#self; ) {
      const before = tree.get(at)
      if (before === this.#self) return at
      at = before
    }
    return null
  }

  /** Forgets nodes that have long been away. */
  ticked(now: number): void {
    for (const [node, known] of this.#known) {
      known.lostAt = node === this.#self || this.reaches(node) ? null : (known.lostAt ?? now)
      if (known.lostAt !== null && now - known.lostAt > FORGET_AFTER) this.#known.delete(node)
    }
  }

  /** Has a node announced a link to this other one? */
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

  /** A link counts if both of its ends have announced it. */
  #grow(from: NodeId): ReadonlyMap<NodeId, NodeId> {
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
 * Which of several nodes passes messages on to `to`? All decide the same, and each gets about as
 * much to carry.
 */
const rankOf = (to: number, by: number): number => (((by % 65521) * ((to % 65519) + 1)) % 65537) + (by % 65521) / 65521
