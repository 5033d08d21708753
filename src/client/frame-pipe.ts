import { KeeperError } from '../base/errors.ts'
import type { FramePipe } from '../base/frame-pipe.ts'

export type { FramePipe } from '../base/frame-pipe.ts'

/**
 * Opens a new connection. It is called again after each loss and each failure, except these:
 *
 * - `TooManySessions`: the servers take no more clients. A client that never had a session ends
 *   then; for others it is called again.
 * - `SessionExpired`: there will never be a connection again. Every client ends then.
 * - A `SessionEndedError`: only the present session ends.
 */
export type Connector = () => Promise<FramePipe>

/** A connector throws this if it knows, without asking a server, that the session is over. */
export class SessionEndedError extends KeeperError {
  constructor() {
    super('SessionExpired', 'the session is over')
  }
}
