import { APPEND, FLAGS } from '../../../src/base/server-log-protocol.ts'
import type { ServerLogReplica } from '../../../src/replica/server-log/server-log-sync.ts'

/** The base of fake replicas. It has no snapshots to upload, and always takes the whole log. */
export class FakeReplica implements ServerLogReplica {
  nextRecord: ServerLogReplica['nextRecord'] = async () => null
  lacksRecords: ServerLogReplica['lacksRecords'] = async () => false
  takeRecords: ServerLogReplica['takeRecords'] = async () => false
  setRecordsAside: ServerLogReplica['setRecordsAside'] = async () => undefined
  findKnownRecord = async (): Promise<number> => -1
  setQuota = async (): Promise<void> => undefined
  fullnessUnder = async (): Promise<number> => 0
  snapshotBytes = async (): Promise<number> => 0
  beginSnapshot = async (): Promise<null> => null
  nextSnapshotPiece = (): Promise<never> => Promise.reject(new Error('no snapshot was begun'))
}

/** The parts of SignalServers that do not matter to most tests. */
export const QUIET_SERVERS = { status: [], greeting: false, roundTrip: 0 } as const

/**
 * Removes the flag by which a server can discard half a record. Pages of release 0.3 did not
 * send it, so stored logs have their half records.
 */
export const asPreviousRelease = (request: Uint8Array): Uint8Array =>
  request[0] === (APPEND | FLAGS.continues) ? request.with(0, APPEND) : request
