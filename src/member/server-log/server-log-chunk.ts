import { type EnsembleId, isEnsembleId, type ReplicaId } from '../../base/ids.ts'
import type { ServerLogRecord } from '../../replica/server-log/records.ts'
import { bootstrapMark, browserMark } from '../signaling-setup.ts'
import { sizeOf } from './blocks.ts'
import { Compactor, type UploadSlot } from './compactor.ts'
import { type LogActivity, NotKept } from './log-channel.ts'
import type { LogReplicatorParts, RecordedReplica } from './replicator.ts'
import { SealedLog, type SealedLogParts } from './sealed-log.ts'
import { voterOf, voteWith } from './server-vote.ts'

// This is the entry of the lazy chunk that is loaded if a signaling server keeps logs.

/** How long a leader that has lost its followers may keep leading, in milliseconds. */
const CUT_OFF_MS = 10_000
/**
 * How often a leader asks its replica whether it wants the server's vote, in milliseconds. While a
 * page of an earlier build votes, for example, it does not.
 */
const OFFER_EVERY_MS = 10_000

/** What the simulator replaces. Times are in milliseconds. */
export interface Environment {
  now(): number
  wait(ms: number): Promise<undefined>
  /** See CompactorParts. */
  readonly gainBytes?: number
}

const ENVIRONMENT: Environment = {
  now: () => performance.now(),
  wait: (ms) =>
    new Promise((resolve) => {
      setTimeout(resolve, ms)
    }),
}

export interface WriteTerms {
  /** The log has reached its quota, so only a snapshot can continue it. */
  readonly fromSnapshot: boolean
  /** May the replica have the server's vote? `ifRoom`: unless the server is full. */
  readonly offersVote: boolean | 'ifRoom'
  readonly slot: UploadSlot
}

export interface ReadTerms {
  /** The voter of a server without which the ensemble cannot decide anything, or null. */
  readonly needed: ReplicaId | null
  /** May the replica also take a log that has no vote? */
  readonly mayTake: boolean
  readonly slot: UploadSlot
}

/** Opens the log at the server of this address, until `over` aborts. Rejects with NotKept. */
export async function openLog(
  { servers, key, ensemble, replica, now }: LogReplicatorParts,
  url: string,
  over: AbortSignal,
  activity: LogActivity,
): Promise<SealedLog> {
  const { log, topic } = key
  const mark = await bootstrapMark(topic, ensemble)
  const browser = replica.vote && (await browserMark(topic, replica.vote.browser))
  if (over.aborted) throw new NotKept('closed')
  const socket = servers.socket(url)
  const opened = await SealedLog.open({ socket, key: log, topic, ensemble: mark, browser, over, now, activity })
  servers.metStore?.(url, opened.summary.store)
  return opened
}

/**
 * Writes what the leader has committed to a server, until the replica leads no more or the log is
 * closed. Rejects with NotKept. The reason `too large` means that a snapshot was needed and not
 * sent, because the server has no room for it. With `sent in vain` it was sent and refused.
 */
export async function writeLog(
  log: SealedLog,
  replica: RecordedReplica,
  { fromSnapshot, offersVote, slot }: WriteTerms,
  { now, wait, gainBytes }: Environment = ENVIRONMENT,
): Promise<void> {
  const vote = offersVote === false ? undefined : replica.vote
  const { room = Number.POSITIVE_INFINITY } = log.summary
  let needsSnapshot = fromSnapshot
  let waited = false
  let offerAt = 0
  let next: Promise<ServerLogRecord | null> | null = null
  try {
    let end = await log.wholeEnd()
    // This device was restored from a time before the vote went to the server, and no other page
    // follows it.
    if (end !== null && voterOf(end) !== undefined && (await replica.lacksRecords(end)))
      return await takeLog(log, replica)
    if (needsSnapshot && log.sealedSize(await replica.snapshotBytes()) > room) throw new NotKept('too large')
    const compactor = new Compactor(log, { snapshots: replica, slot, now, gainBytes })
    for (;;) {
      if (log.status.others) replica.vote?.expectOthers()
      if (vote !== undefined && end !== null && !needsSnapshot && now() >= offerAt) {
        if (offersVote === 'ifRoom' && log.status.full !== undefined) await log.refresh()
        if (offersVote === true || log.status.full === undefined) {
          await log.hold()
          if (await voteWith(log, end, vote, compactor)) return
        }
        offerAt = now() + OFFER_EVERY_MS
      }
      if (next === null) {
        if (end !== null && !needsSnapshot) end = await compactor.check(end, true)
        next = replica.nextRecord(end, needsSnapshot || compactor.takeAppendRequest())
      }
      // While nothing happens, the server may go away, and come back with an older log.
      const record = await log.life.within(vote === undefined ? next : Promise.race([next, wait(OFFER_EVERY_MS)]))
      if (record === undefined) continue
      next = null
      if (record === null) return
      if (record.snapshot && log.sealedSize(sizeOf(record)) > room) throw new NotKept('too large')
      if (record.replaces === true) {
        // A leader that was cut off and does not know it yet gives up sooner than this.
        if (waited) await replica.setRecordsAside(await log.read())
        else await log.life.within(wait(CUT_OFF_MS))
        waited = !waited
        if (waited) continue
      }
      await log.append(record)
      end = record.end
      needsSnapshot = false
    }
  } catch (error) {
    // Only a server that does not report its room can have a snapshot sent in vain again and again.
    const isInVain = needsSnapshot && log.summary.room === undefined && (error as NotKept).reason === 'full'
    throw isInVain ? new NotKept('sent in vain') : error
  } finally {
    log.close()
  }
}

/**
 * Gives the replica what a server has, if it lacks something of it; otherwise the server's vote, if
 * that has one. If another page has the vote, there is a leader, and this does nothing. Rejects with
 * NotKept.
 */
export async function readLog(
  log: SealedLog,
  replica: RecordedReplica,
  { needed, mayTake, slot }: ReadTerms,
  { now, gainBytes }: Environment = ENVIRONMENT,
): Promise<void> {
  const { vote } = replica
  try {
    if (log.status.others) vote?.expectOthers()
    const end = await log.wholeEnd()
    const voter = end === null ? undefined : voterOf(end)
    if (voter === undefined && needed === null && !mayTake) return
    if (voter !== undefined && needed !== null) await log.hold()
    if (end !== null && (await replica.lacksRecords(end))) await takeLog(log, replica)
    // The server was emptied, or restored from a time before it had this vote.
    else if (needed !== null && voter !== needed) vote?.lost()
    else if (end !== null && voter !== undefined && vote !== undefined) {
      if (needed === null) await log.hold()
      await voteWith(log, end, vote, new Compactor(log, { snapshots: replica, slot, now, gainBytes }))
    }
  } finally {
    log.close()
  }
}

/** Downloads the records that the replica lacks, or all of them if its own log is of no help. */
async function takeLog(log: SealedLog, replica: RecordedReplica): Promise<void> {
  const missing = await log.read((ends) => replica.findKnownRecord(ends))
  if ((await replica.takeRecords(missing)) === 'needsAll') await replica.takeRecords(await log.read())
}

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

/** Downloads all records of a retired log. Rejects with NotKept, also if the server falls silent. */
export async function readRetired(
  parts: Omit<SealedLogParts, 'over'>,
  signal?: AbortSignal,
  { now, wait }: Environment = ENVIRONMENT,
): Promise<readonly ServerLogRecord[]> {
  const over = new AbortController()
  const activity: LogActivity = { waitsSince: null, download: null }
  const watch = async (): Promise<void> => {
    while (!over.signal.aborted && !signal?.aborted && now() - (activity.waitsSince ?? now()) < CUT_OFF_MS)
      await wait(250)
    over.abort()
  }
  void watch()
  try {
    const log = await SealedLog.open({ ...parts, over: over.signal, now, activity })
    return log.summary.snapshot === 0 ? [] : await log.read()
  } finally {
    over.abort()
  }
}
