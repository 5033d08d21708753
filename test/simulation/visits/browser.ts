import type { ReplicaId } from '../../../src/base/ids.ts'
import { TIMES } from '../../../src/base/limits.ts'
import { configOf, configZxid, lastZxid } from '../../../src/zab/history.ts'
import { votersOf } from '../../../src/zab/membership.ts'
import type { Network } from '../network.ts'
import type { Node } from '../node.ts'

/** An adopted replica ends when it has had no vote for so many milliseconds. */
const UNNEEDED_MS = 1000

export const isServed = ({ replica }: Node): boolean => {
  const role = replica?.peer.role
  return role !== undefined && role.kind !== 'looking' && role.phase === 'broadcast'
}

/**
 * One browser with its replicas. Each page runs one, which it chooses as src/storage/choose.ts
 * does. A page that is not served also runs those of dead pages, for their votes: the rules are
 * those of src/replica/service/adoption.ts.
 */
export class Browser {
  readonly name: string
  readonly replicas: Node[] = []
  /** The pages that are open. */
  readonly pages: Node[] = []
  /** The replicas that the first page runs for dead ones, and since when each has had no vote. */
  readonly adopted = new Map<Node, number | null>()
  #unservedSince: number | null = null

  constructor(name: string) {
    this.name = name
  }

  /** The replica for the next page, if one is free. */
  choose(): Node | undefined {
    const free = this.replicas.filter(({ alive }) => !alive)
    const newest = Math.max(...free.map(({ history }) => configZxid(history)))
    const voters = votersOf(
      free
        .map(({ history }) => history)
        .find((one) => configZxid(one) === newest)
        ?.configs.at(-1)?.config ?? null,
    )
    const rank = (node: Node): readonly number[] => [
      voters.includes(node.id) ? 1 : 0,
      node.options.disk.currentEpoch,
      lastZxid(node.history),
      -node.id,
    ]
    return free.sort((a, b) => compare(rank(b), rank(a)))[0]
  }

  /** To be called regularly. `start` starts a replica for its vote. */
  adopt(now: number, network: Network, start: (node: Node) => void): void {
    const [main] = this.pages
    if (main === undefined) {
      this.#unservedSince = null
      return
    }
    this.#unservedSince = isServed(main) ? null : (this.#unservedSince ?? now)
    const electorate = votersOf(configOf(main.history))
    if (this.#unservedSince !== null && now - this.#unservedSince >= this.#waitingTime(main, electorate)) {
      for (const node of this.replicas) {
        if (node.alive || (electorate.length > 0 && !electorate.includes(node.id))) continue
        node.adopted = true
        start(node)
        this.adopted.set(node, null)
      }
    }
    for (const [node, since] of this.adopted) {
      if (!node.alive) {
        node.adopted = false
        this.adopted.delete(node)
        continue
      }
      for (const other of [main, ...this.adopted.keys()])
        if (other !== node && other.alive && !network.connected(node.id, other.id))
          network.connect(node, other, (station, link) => (station as Node).linkOpened(link))
      const isNeeded = !isServed(main) || electorate.includes(node.id)
      if (isNeeded) this.adopted.set(node, null)
      else if (since === null) this.adopted.set(node, now)
      else if (now - since >= UNNEEDED_MS) void node.replica?.close()
    }
  }

  #waitingTime(main: Node, electorate: readonly ReplicaId[]): number {
    const links = main.replica?.peer.links ?? new Map()
    const isHere = (id: ReplicaId): boolean => this.replicas.some((node) => node.id === id)
    if (electorate.length > 0 && links.size === 0 && this.pages.length === 1 && electorate.every(isHere))
      return TIMES.adoptAloneAfter
    const isAfterVoters =
      electorate.length === 0 ? links.size > 0 : !electorate.includes(main.id) && electorate.some((id) => links.has(id))
    return isAfterVoters ? 2 * TIMES.adoptAfter : TIMES.adoptAfter
  }
}

function compare(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, i) => value !== b[i])
  return at < 0 ? 0 : (a[at] as number) - (b[at] as number)
}
