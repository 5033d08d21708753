import { decodeConfig } from '../../src/zab/membership.ts'
import { majority } from '../../src/zab/quorum.ts'
import type { Scene } from './fault-injector.ts'
import type { Node } from './node.ts'
import type { Random } from './random.ts'

/**
 * Draws a core at random: a quorum of every configuration that may still count for some replica's
 * log. The product must make progress if only the core works, whatever stays broken around it.
 */
export function randomCore(nodes: readonly Node[], random: Random): Node[] {
  const groups = nodes.flatMap(({ options: { disk }, replica }) => {
    const onDisk = [...(disk.baseConfig === null ? [] : [disk.baseConfig]), ...disk.entries]
      .filter(({ kind }) => kind === 'config')
      .map(({ bytes }) => decodeConfig(bytes))
    const inMemory = replica?.peer.history.configs.map(({ config }) => config) ?? []
    return [...onDisk, ...inMemory].flatMap(({ voters, oldVoters }) =>
      oldVoters === null ? [voters] : [voters, oldVoters],
    )
  })
  const core = new Set<Node>()
  const enough = (): boolean =>
    groups.every((voters) => [...core].filter(({ id }) => voters.includes(id)).length >= majority(voters.length))
  const waiting = [...nodes]
  while (waiting.length > 0 && !enough()) core.add(waiting.splice(random.int(0, waiting.length - 1), 1)[0] as Node)
  return nodes.filter((node) => core.has(node))
}

/**
 * Breaks a replica outside the core for the rest of the life. Connections that stay silent fail
 * after a while, as in a browser.
 */
export function breakForGood(
  { world, network, noticed }: Scene,
  node: Node,
  core: readonly Node[],
  how: 'dead' | 'frozen' | 'mute' | 'deaf' | 'apart',
): void {
  node.retired = true
  if (how === 'dead') {
    network.crashed(node.id, noticed, false)
    if (node.alive) node.crash(world.random('core'))
    return
  }
  if (how === 'frozen') {
    if (node.alive) node.freeze()
    return
  }
  for (const { id } of core) {
    if (how !== 'deaf') network.cut(node.id, id)
    if (how !== 'mute') network.cut(id, node.id)
    world.after(world.random('core').int(15_000, 17_000), null, () => network.reset(node.id, id, () => 0))
  }
}
