// Decides when a heartbeat is due, and how long a peer may be silent. All times are in milliseconds.
import { SILENCE_PATIENCE_MAX } from '../base/limits.ts'
import type { Peer } from './peer.ts'

/** What a replica knows about the heartbeats of its leader, or of one of its learners. */
export interface Contact {
  heardAt: number
  /** The end of the latest lull, until which the peer need not send anything (see lull.ts). */
  excusedUntil: number
}

/** Returns for how long a peer has been silent without an excuse. It is negative during a lull. */
export const silenceOf = ({ now }: Readonly<Peer>, { heardAt, excusedUntil }: Contact): number =>
  now - Math.max(heardAt, excusedUntil)

/** The silence after which a role ends. */
export const silenceLimit = ({ options, patience }: Peer): number =>
  options.timing.silence * Math.min(SILENCE_PATIENCE_MAX, patience)

/** A role ends this long after the last message, even with a lull. That bounds stale reads. */
export const silenceMax = ({ options }: Peer): number => options.timing.silence * SILENCE_PATIENCE_MAX

/**
 * True if a heartbeat interval has passed since `last`, or the `lull` if that is not 0. An idle host
 * ticks only once per interval, so a tick that is slightly early counts too. Otherwise it would skip
 * a whole heartbeat.
 */
export const isHeartbeatDue = ({ now, options: { timing } }: Peer, last: number, lull = 0): boolean =>
  now - last >= (lull || timing.heartbeat) - 0.1 * timing.heartbeat
