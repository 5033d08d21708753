import { type EnsembleId, isEnsembleId, type ReplicaId } from '../../base/ids.ts'
import type { ServerLogRecord } from '../../replica/server-log/records.ts'
import { bootstrapMark, browserMark } from '../signaling-setup.ts'
import type { LogReplicatorParts, RecordedReplica } from './replicator.ts'
import { NotKept, SealedLog, type SealedLogParts } from './sealed-log.ts'
import { voterOf, voteWith } from './server-vote.ts'

// Loaded only if a signaling server keeps logs.

/** For so many milliseconds a leader may go on that has lost its followers. */
const CUT_OFF_MS = 10_000
/**
 * How often a leader asks its replica whether it wants the server's vote, in milliseconds. While a
 * page of an earlier build votes, for example, it does not.
 */
const OFFER_EVERY_MS = 10_000

/** An open log at a server: what these functions need of SealedLog. */
export type ServerLog = Pick<SealedLog, keyof SealedLog>

/** Milliseconds. */
export interface Clock {
  now(): number
  wait(ms: number): Promise<undefined>
}

const CLOCK: Clock = {
  now: () => performance.now(),
  wait: (ms) =>
    new Promise((resolve) => {
      setTimeout(resolve, ms)
    }),
}

/** Opens the log at the server of this address, until `over` aborts. Rejects with NotKept. */
export async function openLog(
  { servers, key, ensemble, replica }: Omit<LogReplicatorParts, 'now'>,
  url: string,
  over: AbortSignal,
): Promise<ServerLog> {
  const { log, topic } = key
  const mark = await bootstrapMark(topic, ensemble)
  const browser = replica.vote && (await browserMark(topic, replica.vote.browser))
  if (over.aborted) throw new NotKept('closed')
  return SealedLog.open({ socket: servers.socket(url), key: log, topic, ensemble: mark, browser, over })
}

/**
 * Writes what the leader has committed to a server, until the replica leads no more or the log is
 * closed. `fromSnapshot`: begins with a snapshot, because the log is too long. `offersVote`: as soon as the
 * server has everything, the replica may have its vote. Rejects with NotKept.
 */
export async function writeLog(
  log: ServerLog,
  replica: RecordedReplica,
  { fromSnapshot, offersVote }: { readonly fromSnapshot: boolean; readonly offersVote: boolean },
  clock = CLOCK,
): Promise<void> {
  const vote = offersVote ? replica.vote : undefined
  let needsSnapshot = fromSnapshot
  let waited = false
  let offerAt = 0
  let next: Promise<ServerLogRecord | null> | null = null
  try {
    let end = await log.wholeEnd()
    // This device was restored from a time before the vote went to the server, and no other page
    // follows it.
    if (end !== null && voterOf(end) !== undefined && (await replica.lacksRecords(end)))
      return void (await takeLog(log, replica))
    for (;;) {
      if (log.others) replica.vote?.expectOthers()
      if (vote !== undefined && end !== null && !needsSnapshot && clock.now() >= offerAt) {
        await log.hold()
        if (await voteWith(log, end, vote)) return
        offerAt = clock.now() + OFFER_EVERY_MS
      }
      next ??= replica.nextRecord(end, needsSnapshot || log.long)
      // While nothing happens, the server may go away, and come back with an older log.
      const record = await log.life.within(vote === undefined ? next : Promise.race([next, clock.wait(OFFER_EVERY_MS)]))
      if (record === undefined) continue
      next = null
      if (record === null) return
      if (record.replaces === true) {
        // A leader that was cut off and does not know it yet gives up sooner than this.
        if (waited) await replica.setRecordsAside(await log.read())
        else await log.life.within(clock.wait(CUT_OFF_MS))
        waited = !waited
        if (waited) continue
      }
      await log.append(record)
      end = record.end
      needsSnapshot = false
    }
  } finally {
    log.close()
  }
}

/**
 * Gives the replica what a server has, if it lacks something of it; otherwise the server's vote, if
 * that has one. `needed`: the voter of a server without which the ensemble cannot decide anything,
 * or null. If another page has it, there is a leader, and this does nothing. `mayTake`: also a log
 * without a vote. Rejects with NotKept.
 */
export async function readLog(
  log: ServerLog,
  replica: RecordedReplica,
  needed: ReplicaId | null,
  mayTake: boolean,
): Promise<void> {
  const { vote } = replica
  try {
    if (log.others) vote?.expectOthers()
    const end = await log.wholeEnd()
    const voter = end === null ? undefined : voterOf(end)
    if (voter === undefined && needed === null && !mayTake) return
    if (voter !== undefined && needed !== null) await log.hold()
    if (end !== null && (await replica.lacksRecords(end))) await takeLog(log, replica)
    // The server was emptied, or restored from a time before it had this vote.
    else if (needed !== null && voter !== needed) vote?.lost()
    else if (end !== null && voter !== undefined && vote !== undefined) {
      if (needed === null) await log.hold()
      await voteWith(log, end, vote)
    }
  } finally {
    log.close()
  }
}

const takeLog = async (log: ServerLog, replica: RecordedReplica): Promise<unknown> =>
  replica.takeRecords(await log.read())

/** The ensemble whose log this is. Null: there is none. Rejects with NotKept. */
export async function storedEnsemble(parts: SealedLogParts): Promise<EnsembleId | null> {
  const log = await SealedLog.open(parts)
  try {
    const { ensemble } = JSON.parse((await log.wholeEnd()) ?? '{}') as { readonly ensemble?: unknown }
    return isEnsembleId(ensemble) ? ensemble : null
  } finally {
    log.close()
  }
}
