import type { FramePipe } from '../base/frame-pipe.ts'

export type { FramePipe } from '../base/frame-pipe.ts'

/**
 * Opens a new connection to a server. The client calls it again after each lost connection and each
 * rejection, except for these errors:
 *
 * - `TooManySessions`: the servers accept no more clients. A client that never had a session ends;
 *   any other client retries.
 * - `SessionExpired`: no connection will ever be possible again, so the client ends permanently.
 */
export type Connector = () => Promise<FramePipe>
