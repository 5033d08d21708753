import type { ReplicaId } from '../../base/ids.ts'
import { Lifetime } from '../../base/lifetime.ts'
import type { WitnessWrite } from '../../replica/service/service-api.ts'
import type { Compactor } from './compactor.ts'
import { NotKept } from './log-channel.ts'
import type { SealedLog } from './sealed-log.ts'

// This file belongs to the lazy chunk that is loaded if a signaling server keeps logs.

/** The replica's side of the vote that a signaling server keeps; see ReplicaService. */
export interface VotingReplica {
  runWitness(end: string | null, roundTrip: number): Promise<boolean>
  nextWrite(stored: number, room?: 'long' | 'full'): Promise<WitnessWrite | null>
  witnessHeard(asked: number, stored?: number): Promise<number>
  endWitness(reason: string): Promise<unknown>
}

/**
 * So many writes may be on their way to the server. If there was one at a time, each would wait for
 * the round trip of the one before. With more, each would only be smaller.
 */
const IN_FLIGHT_MAX = 4

/**
 * Votes with the log that a server keeps, as long as this page's replica needs that to lead. `from`:
 * where the log ends. The page must hold it (see SealedLog.hold). Resolves with false if the
 * replica has no use for the vote now. Rejects with NotKept if the server, or another page, takes
 * it away.
 */
export async function voteWith(
  log: SealedLog,
  from: string,
  replica: VotingReplica,
  compactor: Compactor,
): Promise<boolean> {
  if (!(await replica.runWitness(from, log.roundTrip))) return false
  let why = 'this page does not need it'
  let end = from
  /** Ends with the first write that fails. */
  const voting = new Lifetime()
  const inFlight: Promise<unknown>[] = []
  try {
    for (;;) {
      end = await compactor.check(end, false)
      const room = compactor.takeAppendRequest() ? 'long' : compactor.isFull ? 'full' : undefined
      const write = await voting.within(log.life.within(replica.nextWrite(0, room)))
      if (write === null) return true
      const { number, record } = write
      end = record?.end ?? end
      const stored = record === null ? log.hold() : log.append(record, (asked) => replica.witnessHeard(asked))
      const done = Promise.all([stored, inFlight.at(-1)]).then(() => replica.witnessHeard(0, number))
      done.catch((error: unknown) => voting.end(error))
      inFlight.push(done)
      // The log is long until its new snapshot is stored.
      if (record?.snapshot === true) await Promise.all(inFlight.splice(0))
      else if (inFlight.length >= IN_FLIGHT_MAX) await inFlight.shift()
    }
  } catch (error) {
    why = error instanceof NotKept ? error.reason : String(error)
    throw error
  } finally {
    // The worker may have ended, and the witness with it.
    await replica.endWitness(why).catch(() => undefined)
  }
}

/** The server's voter that has written to the log that ends so, if there is one. */
export const voterOf = (end: string): ReplicaId | undefined =>
  (JSON.parse(end) as { readonly witness?: { readonly replica: ReplicaId } } | null)?.witness?.replica
