import { swallow } from '../../base/debug.ts'
import type { ReplicaId } from '../../base/ids.ts'
import { Lifetime } from '../../base/lifetime.ts'
import type { WitnessWrite } from '../../replica/service/service-api.ts'
import type { Compactor } from './compactor.ts'
import { NotKept } from './log-channel.ts'
import type { SealedLog } from './sealed-log.ts'

// This file belongs to the lazy chunk that is loaded if a signaling server stores logs.

/**
 * The calls by which a page drives the witness: the voter that runs in the page's worker, but whose
 * log is stored at a signaling server.
 */
export interface VotingReplica {
  /** Starts the witness from the log's end position. Returns false if it is of no use now. */
  runWitness(end: string | null, roundTrip: number): Promise<boolean>
  /**
   * Waits for the witness's next write, or resolves with null once the witness has ended. Writes
   * are numbered, and `stored` is the last one that has completed. `room` reports a lack of space:
   * `long` asks for a snapshot, and `full` asks the witness to give its vote to a page.
   */
  nextWrite(stored: number, room?: 'long' | 'full'): Promise<WitnessWrite | null>
  /**
   * Reports the server's acknowledgments. Returns the number of the witness's newest check of the
   * log's lease, which may still be pending. `idleBefore` comes with a stored write: for how many
   * milliseconds the lease was unused before this page took it, if the server knows that.
   */
  witnessHeard(lastPassedCheck: number, lastStoredWrite?: number, idleBefore?: number): Promise<number>
  endWitness(reason: string): Promise<unknown>
}

/**
 * The maximum number of pipelined writes to the server. With only one, each write would wait for
 * the round trip of the previous one. More would only make each batch smaller.
 */
const IN_FLIGHT_MAX = 4

/**
 * Runs the witness and forwards its writes to the server log, for as long as this page's replica
 * needs that vote to lead. `from` is the log's end position. The page must hold the log's lease
 * (SealedLog.hold). Resolves with false if the replica has no use for the vote now. Rejects with
 * NotKept if the server or another page revokes the lease.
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
  /** Ends when the first write fails. Waits that are wrapped in `within` then reject. */
  const voting = new Lifetime()
  const inFlight: Promise<unknown>[] = []
  try {
    for (;;) {
      // The `false` forbids the compactor to append entries: only the witness may do that now.
      end = await compactor.check(end, false)
      const room = compactor.takeAppendRequest() ? 'long' : compactor.isFull ? 'full' : undefined
      // The wait rejects if an earlier write fails or the connection closes. The 0 acknowledges no
      // write, because `witnessHeard` does that below.
      const write = await voting.within(log.life.within(replica.nextWrite(0, room)))
      if (write === null) return true
      const { number, record } = write
      end = record?.end ?? end
      // A write without a record only checks that this page still has the lease.
      const stored =
        record === null ? log.hold() : log.append(record, (lastPassedCheck) => replica.witnessHeard(lastPassedCheck))
      // Acknowledge the writes in order.
      const done = Promise.all([stored, inFlight.at(-1)]).then(() => replica.witnessHeard(0, number, log.idleBefore))
      done.catch((error: unknown) => voting.end(error))
      inFlight.push(done)
      // Wait for a snapshot to be stored, because until then the log still counts as too long.
      if (record?.snapshot === true) await Promise.all(inFlight.splice(0))
      else if (inFlight.length >= IN_FLIGHT_MAX) await inFlight.shift()
    }
  } catch (error) {
    why = error instanceof NotKept ? error.reason : String(error)
    throw error
  } finally {
    // The worker may have ended, and the witness with it.
    await replica.endWitness(why).catch(swallow())
  }
}

/** Returns the id of the witness that wrote the record with this end position, if any. */
export const voterOf = (end: string): ReplicaId | undefined =>
  (JSON.parse(end) as { readonly witness?: { readonly replica: ReplicaId } } | null)?.witness?.replica
