import type { ReplicaId } from '../../src/base/ids.ts'
import type { RecordedLog } from './history/recorded-log.ts'
import type { Network } from './network.ts'
import type { Node } from './node.ts'
import type { Random } from './random.ts'
import type { World } from './world.ts'

/** What the parts of a life share. */
export interface Scene {
  readonly world: World
  readonly network: Network
  readonly nodes: readonly Node[]
  readonly sameBrowser: boolean
  /** What the clients and the replicas have done. */
  readonly recordedLog: RecordedLog
  /** Session timeouts for the clients, milliseconds. A slow ensemble needs long ones. */
  readonly timeouts: readonly number[]
  readonly say: (line: string) => void
  /** Draws the milliseconds that a message takes. */
  readonly latency: () => number
  /** Draws the milliseconds until the other replicas notice a crash. */
  readonly noticed: () => number
}

/** Milliseconds after which a silent connection fails: 15 to 17 s, as measured in browsers. */
const LINK_FAILS: readonly [number, number] = [15_000, 17_000]

/**
 * Lets faults happen to replicas and links. Each fault draws its random numbers from a stream of
 * its own.
 */
export class FaultInjector {
  readonly #scene: Scene
  /** The faulty part of the life has ended: existing cuts are healed, and later ones stay. */
  over = false

  constructor(scene: Scene) {
    this.#scene = scene
  }

  #alive(): Node[] {
    return this.#scene.nodes.filter((node) => node.alive)
  }

  crash(node: Node, random: Random): void {
    if (!node.alive) return
    const { world, network, say, sameBrowser, noticed } = this.#scene
    // Whether messages that it has already sent still arrive.
    const arrives = random.is(0.5)
    say(`crash ${node.id}${arrives ? '' : ', with all that was on its way'}`)
    network.crashed(node.id, noticed, arrives)
    node.crash(random)
    if (sameBrowser) {
      for (const other of this.#alive())
        world.after(random.int(20, 100), other, () => other.replica?.peerGone(node.id, 'died'))
    }
    world.after(20 + random.exp(1500), null, () => {
      if (node.alive || node.retired) return
      say(`start ${node.id}`)
      node.start()
    })
  }

  /**
   * Closes the page at once: the replica sends its last messages, and its process ends a moment
   * later.
   */
  leave(node: Node, random: Random): void {
    if (!node.alive || node.frozen) return
    const { world, say } = this.#scene
    say(`leave ${node.id}`)
    node.replica?.leave()
    const { boot } = node
    world.after(random.pick([0, 0, 5, 50]), null, () => {
      if (node.boot === boot) this.crash(node, random)
    })
  }

  /** Closes the replica in good order. It is opened again after a while. */
  close(node: Node, random: Random): void {
    if (!node.alive || node.frozen) return
    this.#scene.say(`close ${node.id}`)
    node.close(100 + random.exp(1500))
  }

  freeze(node: Node, random: Random): void {
    if (!node.alive || node.frozen) return
    const { world, say } = this.#scene
    say(`freeze ${node.id}`)
    node.freeze()
    world.after(200 + random.exp(2500), null, () => {
      if (!node.frozen || node.retired) return
      say(`thaw ${node.id}`)
      node.thaw()
    })
  }

  /** Hides the page, or shows it again. */
  hide(node: Node): void {
    if (node.options.lasting) return
    this.#scene.say(`${node.hidden ? 'show' : 'hide'} ${node.id}`)
    node.hide(!node.hidden)
  }

  reset(a: Node, b: Node, random: Random): void {
    if (a === b) return
    this.#scene.say(`reset ${a.id} ${b.id}`)
    this.#scene.network.reset(a.id, b.id, () => random.int(0, 2000))
  }

  stepDown(): void {
    const leader = this.#leader()
    if (leader === undefined || leader.frozen) return
    this.#scene.say(`step down ${leader.id}`)
    leader.replica?.stepDown('asked')
  }

  #leader(): Node | undefined {
    return this.#alive().find((node) => node.replica?.peer.role.kind === 'leading')
  }

  /**
   * Blocks these directions. Messages wait and neither side is told, unless the cut lasts so long
   * that the connections fail.
   */
  cut(ways: readonly (readonly [ReplicaId, ReplicaId])[], ms: number, random: Random): void {
    const { world, network, say } = this.#scene
    if (ways.length === 0) return
    say(`cut ${ways.map(([from, to]) => `${from}→${to}`).join(' ')} for ${ms} ms`)
    for (const [from, to] of ways) network.cut(from, to)
    if (ms > LINK_FAILS[0]) {
      world.after(random.int(...LINK_FAILS), null, () => {
        if (!this.over) for (const [from, to] of ways) network.reset(from, to, () => 0)
      })
    }
    world.after(ms, null, () => {
      if (!this.over) for (const [from, to] of ways) network.mend(from, to)
    })
  }

  /**
   * Cuts links in one of the patterns that have found bugs in other systems: two halves, one
   * replica alone, the leader alone, two halves with a bridge between them, or single links.
   */
  partition(random: Random): void {
    const { nodes } = this.#scene
    if (nodes.length < 2) return
    const shape = random.pick(['halves', 'halves', 'alone', 'leader', 'bridge', 'edges'] as const)
    const sides = nodes.map(() => random.is(0.5))
    const alone = shape === 'leader' ? (this.#leader() ?? random.pick(nodes)) : random.pick(nodes)
    const edges = nodes.map(() => nodes.map(() => random.is(0.3)))
    const oneWay = random.is(0.3)
    const apart = (i: number, j: number): boolean => {
      const [a, b] = [nodes[i] as Node, nodes[j] as Node]
      if (shape === 'edges') return edges[Math.min(i, j)]?.[Math.max(i, j)] === true && (!oneWay || i < j)
      if (shape === 'alone' || shape === 'leader') return a === alone || (b === alone && !oneWay)
      if (shape === 'bridge' && (a === alone || b === alone)) return false
      return sides[i] !== sides[j] && (!oneWay || sides[i] === true)
    }
    const ways = nodes.flatMap((a, i) =>
      nodes.flatMap((b, j) => (i !== j && apart(i, j) ? [[a.id, b.id] as const] : [])),
    )
    this.cut(ways, 100 + random.exp(2500), random)
  }
}
