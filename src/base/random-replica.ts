import { isReplicaId, type ReplicaId } from './ids.ts'

/**
 * Generates a random id for a new replica. A page or Node process without a replica also uses one,
 * as its address in signaling. Pass `crypto` as `source`.
 */
export function randomReplica(source: { getRandomValues(into: Uint32Array<ArrayBuffer>): Uint32Array }): ReplicaId {
  const [high = 0, low = 0] = source.getRandomValues(new Uint32Array(2))
  const id = (high & 0x1fffff) * 2 ** 32 + low
  return isReplicaId(id) ? id : randomReplica(source)
}
