import type { EnsembleId, ReplicaId } from './ids.ts'

/**
 * A *witness* is a voter whose log is stored at a signaling server. Every page can recognize one
 * from the configuration alone, because its replica id starts with the first 32 bits of the
 * ensemble's random id. `IDS` is the number of ids in that range.
 */
const IDS = 2 ** 21

const firstOf = (ensemble: EnsembleId): number => Number.parseInt(ensemble.slice(0, 8), 16) * IDS

/** Returns an id for a new witness. `random` is a non-negative integer. */
export const witnessId = (ensemble: EnsembleId, random: number): ReplicaId =>
  (firstOf(ensemble) + 1 + (random % (IDS - 1))) as ReplicaId

/**
 * True if `id` is in the range of witness ids. Other replicas have random ids, so one in four
 * billion falls into that range by accident. Such a replica never gets a vote, but otherwise works
 * normally.
 */
export function isWitness(ensemble: EnsembleId, id: ReplicaId): boolean {
  const first = firstOf(ensemble)
  return id > first && id < first + IDS
}
