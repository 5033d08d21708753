import type { Peer } from './peer.ts'

/**
 * True if a heartbeat interval has passed since `last`. An idle host ticks only once per interval,
 * so a tick that is slightly early counts too. Otherwise it would skip a whole heartbeat.
 */
export const isHeartbeatDue = ({ now, options }: Peer, last: number): boolean =>
  now - last >= 0.9 * options.timing.heartbeat
