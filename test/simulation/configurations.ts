import type { ReplicaId } from '../../src/base/ids.ts'
import { epochOf, formatZxid, type Zxid } from '../../src/base/zxid.ts'
import { holdsZxid } from '../../src/zab/history.ts'
import { type Config, formatOf, isVoter } from '../../src/zab/membership.ts'
import type { Peer } from '../../src/zab/peer.ts'
import { majority } from '../../src/zab/quorum.ts'
import { votesAtServer } from '../../src/zab/witness.ts'
import { Violation } from './violation.ts'

/** I13: what must hold for the configurations in a replica's log. F1: and for their log formats. */
export class Configurations {
  /** For each replica, the zxid of the newest record that was checked. */
  readonly #seen = new WeakMap<Readonly<Peer>, Zxid>()
  /** Configuration records that some replica knew to be committed. */
  readonly #committed = new Set<Zxid>()

  afterEvent(peer: Readonly<Peer>): void {
    const { role, history, options, committed } = peer
    const newest = history.configs.at(-1)
    if (newest === undefined) return
    const at = newest.entry.zxid
    if (at <= committed) this.#committed.add(at)
    if (at > history.base && !holdsZxid(history, at))
      throw new Violation('I13', `replica ${options.id} goes by a configuration that is not in its log`)
    const leads = role.kind === 'leading' && role.phase === 'broadcast'
    if (leads && at <= committed && !isVoter(newest.config, options.id) && !votesAtServer(newest.config))
      throw new Violation('I13', `replica ${options.id} leads, and was voted out`)
    if (leads && formatOf(newest.config) < options.format)
      throw new Violation(
        'F1',
        `replica ${options.id} leads with format ${options.format}, and has not raised the log's`,
      )
    if (this.#seen.get(peer) === at) return
    this.#seen.set(peer, at)
    this.#checkBase(peer)
    if (formatOf(newest.config) > options.format && !peer.halted)
      throw new Violation('F1', `replica ${options.id} knows format ${options.format}, not ${formatOf(newest.config)}`)
    const before = history.configs.at(-2)
    if (before === undefined) return
    const [then, now] = [tell(before.config), tell(newest.config)]
    if (role.kind === 'leading' && epochOf(at) === role.epoch && before.entry.zxid > committed)
      throw new Violation('I13', `replica ${options.id} proposes ${now} before ${then} is committed`)
    if (!meet(before.config, newest.config))
      throw new Violation('I13', `replica ${options.id}: ${then}, then ${now}, have quorums apart`)
  }

  /**
   * The first configuration that a replica knows is the last one at or before the base of its log.
   */
  #checkBase({ history, options }: Readonly<Peer>): void {
    const first = history.configs[0]?.entry.zxid ?? 0
    for (const zxid of this.#committed) {
      if (first < zxid && zxid <= history.base)
        throw new Violation('I13', `replica ${options.id} lacks the configuration of ${formatZxid(zxid)}`)
    }
  }
}

/** Whether every quorum of one configuration shares a voter with every quorum of the other. */
function meet(a: Config, b: Config): boolean {
  const parts = (config: Config): (readonly ReplicaId[])[] =>
    config.oldVoters === null ? [config.voters] : [config.voters, config.oldVoters]
  return parts(a).some((one) =>
    parts(b).some((other) => majority(one.length) + majority(other.length) > new Set([...one, ...other]).size),
  )
}

const tell = ({ voters, oldVoters }: Config): string =>
  `voters ${voters}${oldVoters === null ? '' : ` joint with ${oldVoters}`}`
