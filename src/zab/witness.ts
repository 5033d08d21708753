/**
 * Recognizes a *witness*: a voter whose log is stored at a signaling server. It has no tree, never
 * leads, and runs in the worker of the page that needs its vote (docs/protocol.md, "Who votes").
 */
import type { ReplicaId } from '../base/ids.ts'
import { isWitness } from '../base/witness-id.ts'
import { type Config, votersOf } from './membership.ts'

/**
 * True if a witness has the only vote. Any page with a link to it may then lead, and counts the
 * witness's acknowledgements instead of its own.
 */
export const votesAtServer = (config: Config | null): boolean =>
  config !== null && votersOf(config).every((id) => isWitness(config.ensemble, id))

/** Caches `witnessOf` per configuration, because a leader calls it for every request. */
const witnesses = new WeakMap<Config, ReplicaId | null>()

/** The witness among the voters, or null. */
export function witnessOf(config: Config | null): ReplicaId | null {
  if (config === null) return null
  if (!witnesses.has(config))
    witnesses.set(config, votersOf(config).find((id) => isWitness(config.ensemble, id)) ?? null)
  return witnesses.get(config) as ReplicaId | null
}
