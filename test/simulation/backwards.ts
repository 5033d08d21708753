import { hasLess } from '../../src/zab/durable-progress.ts'
import { configOf, type History, makeHistory } from '../../src/zab/history.ts'
import { votesAlone } from '../../src/zab/leaving.ts'
import { isVoter } from '../../src/zab/membership.ts'
import { readOpenChange } from '../../src/zab/open-change.ts'
import type { Peer } from '../../src/zab/peer.ts'
import { hasQuorum, majority, quorumConfig } from '../../src/zab/quorum.ts'
import { copyOf, type DiskState, goBack } from './disk.ts'
import type { Scene } from './fault-injector.ts'
import type { Node } from './node.ts'
import type { Random } from './random.ts'

/**
 * Restarts replicas on an older state of their own disk. Some notice it themselves (a garbled last
 * record). The others must be told by a peer that remembers more of them. So such a replica first
 * gets links only to peers that do: docs/protocol.md says which losses the product detects.
 */
export class Backwards {
  readonly #scene: Scene
  readonly #random: Random
  readonly #copies = new Map<Node, DiskState>()
  /** Replicas that went backwards and have not been told, with the state that they lost. */
  readonly #unaware = new Map<Node, DiskState>()

  constructor(scene: Scene) {
    this.#scene = scene
    this.#random = scene.world.random('backwards')
  }

  remember(): void {
    const node = this.#random.pick(this.#scene.nodes)
    if (!this.#unaware.has(node)) this.#copies.set(node, copyOf(node.options.disk))
  }

  strike(): void {
    const { world, network, nodes, say, noticed } = this.#scene
    const random = this.#random
    const node = random.pick(nodes)
    const copy = this.#copies.get(node)
    if (copy === undefined || this.#unaware.has(node) || node.options.disk.demoted) return
    // The leader may be about to give the only vote to the replica on a server, by a record that is
    // on no disk yet. If that replica lost its memory now, no quorum could commit the record.
    if (node.options.lasting) return
    // While a leader closes, it is not known yet to which replica it leaves the only vote, so the
    // same could happen to any of them.
    if (nodes.some(({ replica }) => replica?.peer.closing === true)) return
    // A leader that votes alone may be about to name this replica its heir, with the same result.
    if (nodes.some(({ replica }) => replica !== null && mayNameHeir(replica.peer, node))) return
    if (!this.#oneMayGo() || !this.#quorumWithout(node)) return
    this.#copies.delete(node)
    network.crashed(node.id, noticed)
    if (node.alive) node.crash()
    const { disk, checkers } = node.options
    const before = copyOf(disk)
    // A copy from a time at which the replica knew of an earlier loss still says so.
    const unaware = random.is(0.5) && !copy.demoted && this.#peersThatKnow(node, copy).length > 0 && needsOthers(copy)
    goBack(disk, copy, !unaware)
    checkers?.forgive(disk)
    if (unaware) this.#unaware.set(node, before)
    say(`backwards ${node.id}${unaware ? ', unaware' : ''}`)
    world.after(20 + random.exp(1500), null, () => {
      if (!node.alive) node.start()
    })
  }

  /** Whether a link between these two may open. */
  mayMeet(a: Node, b: Node): boolean {
    for (const [one, other] of [
      [a, b],
      [b, a],
    ] as const) {
      if (this.#isUnaware(one) && !this.#peersThatKnow(one, one.options.disk).includes(other)) return false
    }
    return true
  }

  /**
   * If no peer is left that could tell a replica of its loss, this plays the operator who notices
   * it, and restores the disk.
   */
  takeBack(): void {
    for (const [node, before] of this.#unaware) {
      if (!this.#isUnaware(node) || this.#peersThatKnow(node, node.options.disk).length > 0) continue
      this.#scene.say(`put back ${node.id}`)
      this.#unaware.delete(node)
      this.#scene.network.crashed(node.id, this.#scene.noticed)
      if (node.alive) node.crash()
      const { disk, checkers } = node.options
      goBack(disk, before, before.demoted)
      checkers?.forgive(disk)
      node.start()
    }
  }

  #isUnaware(node: Node): boolean {
    if (!this.#unaware.has(node)) return false
    // The replica may have been told, and readmitted, since the last check.
    if (node.options.disk.demotions === this.#unaware.get(node)?.demotions) return true
    this.#unaware.delete(node)
    return false
  }

  /** The running peers that remember more of this voter than its disk has, and will tell it. */
  #peersThatKnow(node: Node, disk: DiskState): Node[] {
    const zxid = disk.entries.at(-1)?.zxid ?? disk.base
    const has = { acceptedEpoch: disk.acceptedEpoch, currentEpoch: disk.currentEpoch, zxid }
    return this.#scene.nodes.filter((other) => {
      const peer = other.replica?.peer
      const then = peer?.knownProgress.get(node.id)
      return (
        other !== node &&
        peer !== undefined &&
        then !== undefined &&
        isVoter(configOf(peer.history), node.id) &&
        hasLess(has, then)
      )
    })
  }

  /**
   * Whether one more replica may lose its memory. The limit is below a majority of the intended
   * number of voters: a leader may be about to propose a configuration of just these, which is on
   * no disk yet.
   */
  #oneMayGo(): boolean {
    const { nodes } = this.#scene
    const gone = nodes.filter((one) => one.options.disk.demoted || this.#unaware.has(one)).length
    return gone < Math.max(1, Math.floor(((nodes[0]?.options.voters ?? 1) - 1) / 2))
  }

  /**
   * Whether every configuration that may count keeps a quorum of replicas with their memory.
   * Without one, the ensemble would rightly stand still.
   */
  #quorumWithout(node: Node): boolean {
    const { nodes } = this.#scene
    const sound = new Set(
      nodes.filter((one) => one !== node && !one.options.disk.demoted && !this.#unaware.has(one)).map(({ id }) => id),
    )
    const decides = ({ configs }: History): boolean =>
      configs.every(({ config }) =>
        [config.voters, config.oldVoters ?? config.voters].every(
          (voters) => voters.filter((id) => sound.has(id)).length >= majority(voters.length),
        ),
      )
    // Also configurations in memory: the leader's last proposal may not have reached any disk yet.
    return nodes.every(
      ({ replica, options: { disk } }) =>
        decides(makeHistory(disk.base, disk.baseConfig, disk.entries)) &&
        (replica?.peer === undefined || decides(replica.peer.history)),
    )
  }
}

function mayNameHeir(peer: Readonly<Peer>, { id }: Node): boolean {
  const { role, options } = peer
  const config = quorumConfig(peer)
  if (role.kind !== 'leading' || config === null) return false
  return votesAlone(config, options.id) && role.learners.get(id)?.mode === 'follower'
}

/**
 * False if the replica was the only voter: then it leads before it meets a peer, and could not be
 * told in time.
 */
function needsOthers(copy: DiskState): boolean {
  const history = makeHistory(copy.base, copy.baseConfig, copy.entries)
  const config = configOf(history)
  if (readOpenChange(copy.replica, history, copy) !== null) return false
  return config === null || !hasQuorum(config, (id) => id === copy.replica)
}
