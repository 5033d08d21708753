/**
 * The core's view of a *witness*, the voter that a signaling server keeps. It has a log but no
 * tree, never leads, and runs in the worker of the page that needs its vote (docs/protocol.md, "Who
 * votes").
 */
import type { ReplicaId } from '../base/ids.ts'
import { isWitness } from '../base/witness-id.ts'
import { type Config, votersOf } from './membership.ts'

/**
 * Is the only vote with a witness? Then any page may lead that has a link to it, and counts it
 * instead of itself.
 */
export const votesAtServer = (config: Config | null): boolean =>
  config !== null && votersOf(config).every((id) => isWitness(config.ensemble, id))

/** A leader asks for each request, so the answer is cached for each configuration. */
const witnesses = new WeakMap<Config, ReplicaId | null>()

/** The witness among the voters, or null. */
export function witnessOf(config: Config | null): ReplicaId | null {
  if (config === null) return null
  if (!witnesses.has(config))
    witnesses.set(config, votersOf(config).find((id) => isWitness(config.ensemble, id)) ?? null)
  return witnesses.get(config) as ReplicaId | null
}
