import type { Flow } from './throttle.ts'

/**
 * A WebSocket, as the host (Node or Cloudflare) provides it. Calls after it has closed have no
 * effect.
 */
export interface Line extends Flow {
  /** Sends a message. `sent` is called when it has left the buffer, if the host supports that. */
  send(message: string | Uint8Array, sent?: () => void): void
  unsentBytes(): number
  /**
   * Closes the socket. The page can read the code and the reason, which may have up to 123 bytes.
   */
  close(code: number, reason: string): void
}

/**
 * Handles a connection after it has switched to binary messages, as a relayed link (message `link`)
 * or as a connection to a stored log (message `keep`).
 */
export interface BinaryReceiver {
  /** Handles a message. Returns false if it violates the protocol. */
  pass(data: Uint8Array): boolean
  /** Must be called when the socket has closed. */
  closed(): void
}

/** WebSocket close codes. Pages report the reason of `tryLater` to their users. */
export const CLOSE = { normal: 1000, badData: 1007, overLimit: 1008, tooLarge: 1009, tryLater: 1013 } as const

/** The reason that a page gets if its token or `authorize` refuses it. */
export const UNAUTHORIZED = 'it is not authorized; its token may have expired'
export const WRONG_ORIGIN = 'its origin is not among those that the server admits'
