import { KeeperError } from '../base/errors.ts'
import type { FramePipe } from '../base/frame-pipe.ts'

export type { FramePipe } from '../base/frame-pipe.ts'

/**
 * Opens a new connection to a server. The client calls it again after each lost connection and each
 * rejection, except for these errors:
 *
 * - `TooManySessions`: the servers accept no more clients. A client that never had a session ends;
 *   any other client retries.
 * - `SessionExpired`: no connection will ever be possible again, so the client ends permanently.
 * - A `SessionEndedError`: only the current session ends, and a new one may follow.
 */
export type Connector = () => Promise<FramePipe>

/** A connector throws this if it knows, without asking a server, that the session is over. */
export class SessionEndedError extends KeeperError {
  constructor() {
    super('SessionExpired', 'the session is over')
  }
}
