// `node scripts/error-page.ts` generates docs/reference/errors.md from the comments in this file.
// The first sentence of each says what a code means, and the others what to do.

/** ZooKeeper's error codes (KeeperException.Code, 3.8), in PascalCase, with their wire numbers. */
export const ERROR_CODES = {
  /** This operation of a `multi` would have succeeded. Look for the other codes in `results`. */
  Ok: 0,
  /**
   * The replica or the ZooKeeper server had an internal error. Report it if it comes from a page.
   */
  SystemError: -1,
  /**
   * This operation of a `multi` was not tried, because another one failed. Look at the first other
   * code in `results`.
   */
  RuntimeInconsistency: -2,
  /**
   * The replica cannot tell which changes a watch has missed. The client reads again automatically.
   */
  DataInconsistency: -3,
  /**
   * The connection ended before the reply arrived. If `outcome` is `unknown`, check whether the
   * write was applied before you retry it.
   */
  ConnectionLoss: -4,
  /**
   * The data is not in the expected format, such as text instead of JSON. Check the node's data.
   */
  MarshallingError: -5,
  /**
   * The replica or the ZooKeeper server does not support this operation. Update it, or avoid the
   * operation.
   */
  Unimplemented: -6,
  /** A ZooKeeper server took too long. Try again. */
  OperationTimeout: -7,
  /** An argument is invalid, and `path` names it. The message says what it must be. */
  BadArguments: -8,
  /** The voters that `reconfig` names are unreachable or not caught up. Name connected members. */
  NewConfigNoQuorum: -13,
  /** Another change of the voters is in progress. Try again when it has ended. */
  ReconfigInProgress: -14,
  /** A ZooKeeper server reported a generic API error. Check its log. */
  ApiError: -100,
  /** There is no node at this path, or its parent is missing. Create it first. */
  NoNode: -101,
  /**
   * The node's ACL does not allow the operation. Call `addAuth` with credentials that the ACL
   * names.
   */
  NoAuth: -102,
  /**
   * The node has changed since the given version. Read it again, and retry with the new version.
   */
  BadVersion: -103,
  /** The parent is an ephemeral node, which cannot have children. Put the node elsewhere. */
  NoChildrenForEphemerals: -108,
  /** A node already exists at this path. Use it, or choose another name. */
  NodeExists: -110,
  /** The node has children, or the queue has workers. Remove them first. */
  NotEmpty: -111,
  /**
   * The session has expired, because the page was frozen, asleep or disconnected for too long. The
   * keeper opens a new one automatically; retry what is still needed.
   */
  SessionExpired: -112,
  /** A ZooKeeper server never sends it, and this library does not use it. Report it. */
  InvalidCallback: -113,
  /**
   * The ACL is empty, malformed or too long, or names no credentials of this session. Correct it.
   */
  InvalidACL: -114,
  /**
   * The credentials were refused, and the session is over. Open a new keeper with the right ones.
   */
  AuthFailed: -115,
  /** The session has moved to another server. Try again. */
  SessionMoved: -118,
  /** A read-only ZooKeeper server was asked to write. Try again when it has a quorum. */
  NotReadOnly: -119,
  /** A ZooKeeper server holds no ephemeral nodes for a local session. Change its configuration. */
  EphemeralOnLocalSession: -120,
  /** There is no such watch to remove. No action is needed. */
  NoWatcher: -121,
  /** The request has timed out at a ZooKeeper server. Try again. */
  RequestTimeout: -122,
  /**
   * A ZooKeeper client asked to change the voters, which servers refuse by default, and replicas
   * always. Call `reconfig` of a keeper.
   */
  ReconfigDisabled: -123,
  /**
   * The ZooKeeper server requires SASL, which this library does not support. Configure it to accept
   * other clients.
   */
  SessionClosedRequireSaslAuth: -124,
  /**
   * A quota or limit is exhausted: of storage, of the tree's size, of unsent data, of open
   * channels, or of the 2^31 sequence numbers below one parent. Delete or close something, raise
   * the quota or `treeBytesMax`, send more slowly, or use another parent.
   */
  QuotaExceeded: -125,
  /**
   * There are too many sessions, or one answer would be too large. Try again later, or ask for
   * less.
   */
  ThrottledOp: -127,
} as const

/** Codes that only this library has. They are never sent as ZooKeeper error numbers. */
export type LocalCode =
  /** The keeper, client or queue was closed by its owner. Open another one. */
  | 'Closed'
  /** The caller's `AbortSignal` has aborted; `cause` is its reason. No action is needed. */
  | 'Aborted'
  /**
   * A timeout has expired, either the caller's or the library's. The message says what it waited
   * for.
   */
  | 'Timeout'
  /**
   * A Web Worker, the replica's or one that runs tasks, could not start, or died. Reload the page.
   * If it happens at each load, the bundler may not serve the worker's file.
   */
  | 'WorkerFailed'
  /**
   * The storage (IndexedDB; in Node, LevelDB) is missing, blocked, full or broken. The message says
   * which, and what helps.
   */
  | 'StorageFailed'
  /**
   * The platform lacks a feature, or the call needs a replica. The message says what is missing.
   */
  | 'Unsupported'
  /**
   * A member, a server or the data has a newer version, or a part of the library could not be
   * downloaded. Reload this page while it is online, or update this program.
   */
  | 'UpdateNeeded'
  /** The other side runs an older release. The message names what to reload or update. */
  | 'Incompatible'
  /** Another ensemble has the same name. Join it by an invitation, or choose another name. */
  | 'EnsembleMismatch'
  /**
   * The ensemble cannot be recovered or forked, because it has a quorum, or other pages of this
   * browser are in it. Close them first.
   */
  | 'StillRunning'
  /**
   * Other members, or the stored log, have another secret for this ensemble, or none, or a client's
   * link is outdated. Use that secret, another name or a new link, which all leave stored data as
   * it is.
   */
  | 'WrongSecret'
  /**
   * A value is larger than its limit, which the message names. Split the value, or pass it as a
   * file of a task.
   */
  | 'TooLarge'
  /** No member in reach accepts another client. Try again, or open the page with a replica. */
  | 'TooManySessions'
  /**
   * A finished result is a file that only devices out of reach have. Open the device that the
   * message names, or call `job.retry()`.
   */
  | 'Unreachable'
  /**
   * The awaited task or job waits behind a failed task of an ordered group, whose error is the
   * `cause`. Retry or delete that task, and wait again: nothing was cancelled.
   */
  | 'GroupStopped'

/**
 * The `code` of a {@link KeeperError}: one of ZooKeeper's error codes, or one that only this
 * library has.
 */
export type ErrorCode = keyof typeof ERROR_CODES | LocalCode

/**
 * Whether a failed call's write was applied. `unknown` means that the write was sent, but no result
 * arrived, for example because the connection broke or the caller stopped waiting. `applied` is
 * currently unused.
 */
export type Outcome = 'not-applied' | 'applied' | 'unknown'

/** The optional details that the constructor of {@link KeeperError} accepts. */
export interface KeeperErrorDetails {
  /** The path of the znode, or the name of the argument, that the error is about. */
  readonly path?: string | undefined
  /**
   * Whether the write was applied. It defaults to `unknown` for `ConnectionLoss`, and to
   * `not-applied` otherwise.
   */
  readonly outcome?: Outcome
  /** The underlying error, which becomes the error's `cause`. */
  readonly cause?: unknown
  /** Only for a failed `multi`: one code for each operation. */
  readonly results?: readonly ErrorCode[]
  /** The name of the ensemble that could not be opened. */
  readonly ensemble?: string
}

const RETRYABLE: ReadonlySet<ErrorCode> = new Set([
  'ConnectionLoss',
  'OperationTimeout',
  'ThrottledOp',
  'TooManySessions',
])

/**
 * The error that this library's calls throw or reject with. Check its `code` to see what happened.
 *
 * If the replica's worker has thrown the error, `cause` has the stack from there. Include it in a
 * bug report.
 */
export class KeeperError extends Error {
  /** Always `KeeperError`. */
  override readonly name = 'KeeperError'
  /** The kind of error, such as `NoNode`. */
  readonly code: ErrorCode
  /** The path of the znode, or the name of the argument, that the error is about. */
  readonly path: string | undefined
  /** Whether the call's write was applied. */
  readonly outcome: Outcome
  /** Only for a failed `multi`: one code for each operation. */
  readonly results: readonly ErrorCode[] | undefined
  /**
   * Set if `Keeper.openGroup` rejects with `WrongSecret`: the name of the group's ensemble, which
   * `Keeper.forget` takes.
   */
  declare readonly ensemble?: string

  /** Creates an error. Without `message`, the message consists of the code and the path. */
  constructor(code: ErrorCode, message?: string, details: KeeperErrorDetails = {}) {
    super(message ?? (details.path === undefined ? code : `${code}: ${details.path}`), { cause: details.cause })
    this.code = code
    this.path = details.path
    this.outcome = details.outcome ?? (code === 'ConnectionLoss' ? 'unknown' : 'not-applied')
    this.results = details.results
    if (details.ensemble !== undefined) this.ensemble = details.ensemble
  }

  /**
   * True if the same call may succeed later. If `outcome` is `unknown`, check whether the write was
   * applied before you retry, or it may be applied twice.
   *
   * These codes are retryable: `ConnectionLoss`, `OperationTimeout`, `ThrottledOp` and
   * `TooManySessions`.
   */
  get retryable(): boolean {
    return RETRYABLE.has(this.code)
  }
}

/**
 * Returns the error for a call that the caller's signal has aborted. `path` is the call's znode.
 */
export const abortedBySignal = (signal: { readonly reason: unknown } | undefined, path?: string): KeeperError => {
  const message = path === undefined ? 'Aborted: by its signal' : `Aborted: ${path}: by its signal`
  return new KeeperError('Aborted', message, { path, cause: signal?.reason })
}

/** True if `error` is a KeeperError with one of these codes. */
export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): error is KeeperError =>
  error instanceof KeeperError && codes.includes(error.code)

const NAMES = new Map<number, ErrorCode>(
  Object.entries(ERROR_CODES).map(([name, number]) => [number, name as ErrorCode]),
)

/** Returns the code for a ZooKeeper error number. Unknown numbers become `SystemError`. */
export const errorName = (number: number): ErrorCode => NAMES.get(number) ?? 'SystemError'
