import type { Flow } from './throttle.ts'

/** A WebSocket of the host. Calls after it has closed have no effect. */
export interface Line extends Flow {
  /** `sent` is called when the message has left, if the host can tell. */
  send(message: string | Uint8Array, sent?: () => void): void
  unsentBytes(): number
  /** A page can read the code and the reason, which may have up to 123 bytes. */
  close(code: number, reason: string): void
}

/** What a connection has become by its message `link` or `keep`. */
export interface BinaryReceiver {
  /** Handles a message. False: it violates the protocol. */
  pass(data: Uint8Array): boolean
  /** To be called when the socket has closed. */
  closed(): void
}

/** WebSocket close codes. Pages report the reason of `tryLater` to their users. */
export const CLOSE = { normal: 1000, badData: 1007, overLimit: 1008, tooLarge: 1009, tryLater: 1013 } as const

/** The reason that a page gets if its token or `authorize` refuses it. */
export const UNAUTHORIZED = 'it is not authorized; its token may have expired'
