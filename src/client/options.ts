import type { SessionId } from '../base/ids.ts'
import type { Request } from '../jute/protocol.ts'
import type { Op, ReadOp } from './api.ts'
import type { Requeue } from './before-close.ts'
import type { PendingCall } from './call.ts'
import type { Client } from './client.ts'
import type { Clock } from './clock.ts'
import type { KeyAuth } from './key-auth.ts'
import type { MakeOfflineReads } from './offline-reads.ts'

/** Refuses unknown keys in the options of a call, or in the operation at `path` of a `multi`. */
export interface CheckNames {
  options(options: object, kind: OptionsKind): void
  op(op: Op | ReadOp, path: string): void
}

/** Selects the table of known options in call-options.ts. */
export type OptionsKind = 'call' | 'read' | 'version' | 'create' | 'stream'

/** Stands between a client and its session, and may delay calls. It must keep their order. */
export interface CallGate {
  submit(call: PendingCall, request: Request): void
  /** Called when the session has gained an identity, and with it perhaps new rights. */
  credentialsAdded(): void
  /** Returns a promise if the session must wait before it closes. `requeue` is set if it runs tasks. */
  closing(requeue: Requeue | undefined): Promise<void> | null
}

export interface ClientOptions {
  readonly clock: Clock
  /**
   * Returns a random number, 0 ≤ x < 1. It is used for the reconnect backoff, and for the id by
   * which the server tells this client's request numbers from those of other clients.
   */
  readonly random: () => number
  /**
   * The session timeout to request, in milliseconds; default 10 000. The ensemble may grant less or
   * more.
   */
  readonly sessionTimeout?: number
  /**
   * All paths of this client are relative to this path. The chroot node is neither checked nor
   * created: while it is missing, creating nodes in it rejects with NoNode, even with `parents`.
   */
  readonly chroot?: string
  /**
   * True if the replica at the other end of the connection keeps the session alive itself, even
   * while this thread sleeps. The client then sends no pings and, once connected, does not treat
   * silence as a broken connection. So the code that opened the connection must close it when the
   * replica dies.
   */
  readonly keptByHost?: boolean
  /**
   * Called before a session without a connection is given up. If it resolves with true, the client
   * waits for one more timeout: its thread was blocked, and its replica has kept the session alive.
   */
  readonly isSessionAlive?: (() => Promise<boolean>) | undefined
  /** Use ZooKeeper's protocol without Tabkeeper's extensions, as ZooKeeper's own clients do. */
  readonly plain?: boolean
  /** Take over this session from a client that is gone, without its watches and credentials. */
  readonly session?: { readonly id: SessionId; readonly password: Uint8Array }
  /**
   * The preceding client, whose session has ended. The new client takes over its credentials, its
   * key pairs, its one-shot watches, and those `watch()` iterators that have the option `lasting`.
   * The watches then report the changes that they have missed. If the server no longer has all of
   * those changes, the iterators yield `resync`.
   */
  readonly previous?: Client
  /**
   * Answers reads that set no watch and need no session (see `isPlainRead`) while there is no
   * connection. Without this option, such reads wait for a connection.
   */
  readonly offlineReads?: MakeOfflineReads | undefined
  /**
   * With `offlineReads`, watches can be set without a connection too. An iterator then begins with
   * `lost`, and yields `resync` in each new session.
   */
  readonly watchesOffline?: boolean
  /** Returns sentences on why there is no connection, for the errors of calls that waited for one. */
  readonly whyUnconnected?: (() => string | undefined) | undefined
  /**
   * The implementation of authentication by key pair. Without it, `addKey` rejects. It is injected
   * because Web Workers use no key pairs, and should not load that code.
   */
  readonly keyAuth?: KeyAuth
  /**
   * Without it, unknown options are not refused. It is injected because only the library itself
   * calls the clients in a replica's Web Worker.
   */
  readonly checkNames?: CheckNames
  /** Creates the gate of a new client. `send` passes a call on to the session. */
  readonly gate?: (client: Client, send: (call: PendingCall) => void) => CallGate
  /** Called whenever a server of an older version has refused the client, which keeps retrying. */
  readonly onOlderServer?: (message: string) => void
  /**
   * Receives the errors that listeners and watch callbacks throw. By default they become uncaught
   * errors, as with DOM events.
   */
  readonly onError?: (error: unknown) => void
}
