import { isBytes, utf8 } from '../base/bytes.ts'
import { ERROR_CODES, type ErrorCode, hasCode, type KeeperError } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { TIMES } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import type {
  Acl,
  CallOptions,
  ClientState,
  CreateOptions,
  Data,
  Op,
  OpResult,
  ReadOp,
  ReadOpResult,
  ReadOptions,
  Stat,
  StateChange,
  VersionOptions,
  WatchNotice,
  ZnodeClient,
} from './api.ts'
import { checkAcl, checkData, checkObject, checkPath, checkSignal, checkVersion, refuse, showAcl } from './arguments.ts'
import { Chroot } from './chroot.ts'
import { copyArgument } from './copy.ts'
import { type Created, CreatesIfMissing, checkIfMissing, createNode } from './create.ts'
import type { Connector } from './frame-pipe.ts'
import type { KeyAuth, KeyPair } from './key-auth.ts'
import { MissingParents } from './missing-parents.ts'
import type { CallGate, CheckNames, ClientOptions, OptionsKind } from './options.ts'
import { failure, Requests } from './requests.ts'
import { openScope, scopeOf } from './scope.ts'
import { Session } from './session.ts'
import { sessionError } from './session-error.ts'
import { StateListeners, uncaught } from './state-listeners.ts'
import { checkDeletePath, multiOps, multiReadOps, multiReadResults, multiResults } from './transactions.ts'
import { type StreamOptions, Watches } from './watches.ts'

export type { ClientOptions } from './options.ts'

const statOf = ({ stat }: { readonly stat: Stat }): Stat => stat

/**
 * A ZooKeeper client with exactly one session, like ZooKeeper's class `ZooKeeper`. It validates
 * arguments and builds requests; `Session` sends them, and `Watches` keeps the watches. The public
 * methods are documented in ZnodeClient.
 */
export class Client implements ZnodeClient {
  readonly #chroot: Chroot
  readonly #session: Session
  readonly #requests: Requests
  readonly #watches: Watches
  readonly #listeners: StateListeners
  /**
   * The key pairs from `addKey`. The client of the next session takes them over, and authenticates
   * with them again.
   */
  readonly #keys: Set<KeyPair>
  readonly #keyAuth: KeyAuth | undefined
  readonly #checkNames: CheckNames | undefined
  readonly #gate: CallGate | undefined
  /** True if the server is known to be a replica before this session has connected. */
  readonly #expectsAdditions: boolean
  readonly #ifMissing = new CreatesIfMissing()
  readonly #order = new MissingParents()
  #closing: Promise<void> | null = null

  /**
   * Starts to connect and returns immediately; requests wait until there is a session. Throws
   * BadArguments.
   */
  static connect(connector: Connector, options: ClientOptions): Client {
    const client = new Client(connector, options)
    client.#session.start()
    return client
  }

  private constructor(connector: Connector, options: ClientOptions) {
    const { clock, random, sessionTimeout = TIMES.sessionTimeout } = options
    if (!Number.isInteger(sessionTimeout) || sessionTimeout < 1 || sessionTimeout > TIMES.sessionTimeoutMax) {
      throw refuse('sessionTimeout', `must be an integer from 1 to ${TIMES.sessionTimeoutMax} milliseconds`)
    }
    const onError = options.onError ?? uncaught
    this.#chroot = new Chroot(options.chroot)
    this.#listeners = new StateListeners(onError)
    this.#requests = new Requests((call, request) =>
      this.#gate === undefined ? this.#session.submit(call) : this.#gate.submit(call, request),
    )
    openScope(this, options.previous).owned = this.#requests.owned
    // `previous` is the client of an expired session, which this one replaces. This one inherits
    // its keys, credentials and watches.
    const { previous } = options
    // True if the server can keep several watches per client and path.
    const coexist = (): boolean => this.#session.watchesCoexist
    this.#keys = previous === undefined ? new Set() : previous.#keys
    this.#expectsAdditions =
      previous === undefined ? options.offlineReads !== undefined : previous.#expectsAdditions || previous.additions > 0
    this.#keyAuth = options.keyAuth
    this.#checkNames = options.checkNames
    this.#watches =
      previous === undefined
        ? new Watches(this.#requests, this.#chroot, onError, coexist)
        : previous.#watches.continueWith(this.#requests, coexist)
    this.#session = new Session(connector, {
      clock,
      random,
      timeout: sessionTimeout,
      keptByHost: options.keptByHost ?? false,
      isAlive: options.isSessionAlive,
      resume: options.session,
      previous: previous === undefined ? previous : previous.#session,
      prove: (id, password) => Promise.all([...this.#keys].map((pair) => this.#prove(pair, id, password))),
      event: (event, zxid) => this.#watches.onEvent(event, zxid),
      plain: options.plain ?? false,
      offlineReads: options.offlineReads,
      watchesOffline: options.watchesOffline ?? false,
      whyUnconnected: options.whyUnconnected,
      rewatch: (since, resumes) => this.#watches.rewatch(since, resumes),
      resumed: (all) => this.#watches.interrupted(all ? 'resumed' : 'resync', this.lastZxid),
      olderServer: options.onOlderServer,
      changed: (change) => this.#changed(change),
    })
    this.#gate = options.gate?.(this, (call) => this.#session.submit(call))
  }

  /** For the functions in callback-watches.ts. */
  get watches(): Watches {
    return this.#watches
  }
  get state(): ClientState {
    return this.#session.state
  }
  get sessionId(): SessionId {
    return this.#session.id
  }
  /** With this password and the session id, another client can take over the session. */
  get sessionPassword(): Uint8Array {
    return this.#session.password.slice()
  }
  get sessionTimeout(): number {
    return this.#session.timeout
  }
  /** VERSION if the server has granted the protocol's additions, and 0 on a ZooKeeper server. */
  get additions(): number {
    return this.#session.additions
  }
  get lastZxid(): Zxid {
    return this.#session.lastZxid
  }
  /** Like `lastZxid`, but also counts watch events and the reads without a connection. */
  get newestZxid(): Zxid {
    return this.#session.newestZxid
  }
  /** The error code that ended the session. Only meaningful once it has ended. */
  get endCode(): ErrorCode {
    return this.#session.endCode
  }
  /** The error that the session has ended with, or null while it is alive. */
  get endError(): KeeperError | null {
    return this.#session.endError
  }
  /**
   * The time, by `options.clock`, at which the client gave up its session after a whole session
   * timeout without a connection. −Infinity if the session is alive, or has ended in another way.
   */
  get overSince(): number {
    return this.#session.overSince
  }

  /** See `Session.withWaitLimit`. */
  withWaitLimit<T>(ms: number, submit: () => T): T {
    return this.#session.withWaitLimit(ms, submit)
  }

  /** Sends no later call over the current connection until `release` names this stop. */
  holdBack(stop: number): void {
    this.#session.holdBack(stop)
  }

  /** Sends the calls that were held back for this stop or an earlier one. */
  release(stop: number): void {
    this.#session.release(stop)
  }

  /**
   * Sends a write without effect, ahead of the calls that are held back. The client must be
   * connected. Unlike a `sync`, a write fails once the leader has decided to end the session, and
   * otherwise restarts its timeout.
   */
  probe(): Promise<void> {
    const request = { kind: 'multi', ops: multiOps([{ op: 'check', path: '/' }], this.#chroot, undefined) } as const
    const call = this.#requests.prepare(request, { write: true, read: () => undefined })
    this.#session.submitAhead(call)
    return call.promise
  }

  /** Gives up a session that is known to have ended, as soon as it has no connection. */
  sessionEnded(): void {
    if (this.state === 'suspended') this.#session.finish('SessionExpired', 'the session is over')
    else if (this.state === 'connected') this.onState(() => this.sessionEnded())
  }

  /** Returns the options. Throws BadArguments unless they are an object. */
  #checked<T extends object>(options: T, kind: OptionsKind): T {
    checkObject(options, 'options')
    this.#checkNames?.options(options, kind)
    return options
  }

  #signalOf(options: CallOptions): AbortSignal | undefined {
    return checkSignal(this.#checked(options, 'call').signal)
  }

  onState(listener: (change: StateChange) => void, options: { readonly signal?: AbortSignal } = {}): void {
    this.#listeners.add(listener, this.#signalOf(options))
  }

  /** Resolves when the client is connected. Rejects if the session ends first, or with Aborted. */
  connected(options: CallOptions = {}): Promise<void> {
    return this.#listeners.connected(this.state, this.#signalOf(options))
  }

  async create(path: string, data?: Data, options: CreateOptions = {}): Promise<Created> {
    const create = (): Promise<Created> => createNode(this.#requests, this.#chroot, path, data, options, this.#order)
    const ifMissing = checkIfMissing(options)
    const { signal } = this.#checked(options, 'create')
    if (!ifMissing) return create()
    return this.#ifMissing.run(path, create, () => this.exists(path, signal === undefined ? {} : { signal }))
  }

  async delete(path: string, options: VersionOptions = {}): Promise<void> {
    checkDeletePath(path)
    const request = {
      kind: 'delete',
      path: this.#chroot.absolute(path),
      version: checkVersion(this.#checked(options, 'version')),
    } as const
    const { signal } = options
    const send = (): Promise<void> => {
      this.#ifMissing.beforeDelete(path)
      return this.#requests.ask(request, { path, signal, write: true, read: () => undefined })
    }
    return this.#order.write([path], send, { signal })
  }

  async exists(path: string, options: ReadOptions = {}): Promise<Stat | null> {
    const { at, watch, register, settled } = this.#armRead(path, options)
    return this.#requests.ask(
      { kind: 'exists', path: at, watch },
      {
        path,
        signal: options.signal,
        read: ({ stat }): Stat | null => {
          register('data')
          return stat
        },
        refused: (err) => {
          if (err !== ERROR_CODES.NoNode) throw failure(err, path)
          // A watch on a missing node waits for its creation.
          register('exist')
          return null
        },
        settled,
      },
    )
  }

  async getData(
    path: string,
    options: ReadOptions = {},
  ): Promise<{ readonly data: Uint8Array | null; readonly stat: Stat }> {
    const { at, watch, register, settled } = this.#armRead(path, options)
    return this.#requests.ask(
      { kind: 'getData', path: at, watch },
      {
        path,
        signal: options.signal,
        read: ({ data, stat }) => {
          register('data')
          return { data: data?.slice() ?? null, stat }
        },
        settled,
      },
    )
  }

  /**
   * Checks the arguments of a read that may set a one-shot watch. `at` is the server's path, which
   * includes the chroot, and `watch` is the flag for the request. The caller must call `register`
   * on the reply, which activates the watch's callback, and `settled` when the read has settled.
   */
  #armRead(path: string, options: ReadOptions) {
    checkPath(path)
    const at = this.#chroot.absolute(path)
    return { at, ...this.#watches.arm(at, this.#checked(options, 'read').watch) }
  }

  async setData(path: string, data: Data, options: VersionOptions = {}): Promise<Stat> {
    checkPath(path)
    const request = {
      kind: 'setData',
      path: this.#chroot.absolute(path),
      data: checkData(data),
      version: checkVersion(this.#checked(options, 'version')),
    } as const
    const { signal } = options
    const send = () => this.#requests.ask(request, { path, signal, write: true, read: statOf })
    return this.#order.write([path], send, { signal })
  }

  async getChildren(
    path: string,
    options: ReadOptions = {},
  ): Promise<{ readonly children: readonly string[]; readonly stat: Stat }> {
    const { at, watch, register, settled } = this.#armRead(path, options)
    return this.#requests.ask(
      { kind: 'getChildren2', path: at, watch },
      {
        path,
        signal: options.signal,
        read: ({ children, stat }) => {
          register('children')
          return { children: [...children].sort(), stat }
        },
        settled,
      },
    )
  }

  async getAcl(
    path: string,
    options: CallOptions = {},
  ): Promise<{ readonly acl: readonly Acl[]; readonly stat: Stat }> {
    checkPath(path)
    const request = { kind: 'getACL', path: this.#chroot.absolute(path) } as const
    return this.#requests.ask(request, {
      path,
      signal: this.#signalOf(options),
      read: ({ acl, stat }) => ({ acl: showAcl(acl), stat }),
    })
  }

  async setAcl(path: string, acl: readonly Acl[], options: VersionOptions = {}): Promise<Stat> {
    checkPath(path)
    const request = {
      kind: 'setACL',
      path: this.#chroot.absolute(path),
      acl: checkAcl(acl),
      version: checkVersion(this.#checked(options, 'version')),
    } as const
    const { signal } = options
    const send = () => this.#requests.ask(request, { path, signal, write: true, read: statOf })
    return this.#order.write([path], send, { signal })
  }

  async multi(ops: readonly Op[], options: CallOptions = {}): Promise<readonly OpResult[]> {
    const hasAdditions = this.#expectsAdditions || this.additions > 0
    const request = { kind: 'multi', ops: multiOps(ops, this.#chroot, this.#checkNames, { hasAdditions }) } as const
    const paths = ops.map((op) => op.path)
    const signal = this.#signalOf(options)
    const send = (): Promise<readonly OpResult[]> => {
      for (const { op, path } of ops) if (op === 'delete') this.#ifMissing.beforeDelete(path)
      return this.#requests.ask(request, {
        signal,
        write: true,
        read: ({ results }) => multiResults(results, paths, this.#chroot),
      })
    }
    return this.#order.write(paths, send, { signal })
  }

  async multiRead(ops: readonly ReadOp[], options: CallOptions = {}): Promise<readonly ReadOpResult[]> {
    const request = { kind: 'multiRead', ops: multiReadOps(ops, this.#chroot, this.#checkNames) } as const
    return this.#requests.ask(request, {
      signal: this.#signalOf(options),
      read: ({ results }) => multiReadResults(results),
    })
  }

  async sync(path = '/', options: CallOptions = {}): Promise<void> {
    checkPath(path)
    const request = { kind: 'sync', path: this.#chroot.absolute(path) } as const
    return this.#requests.ask(request, { path, signal: this.#signalOf(options), read: () => undefined })
  }

  async addAuth(scheme: string, auth: Uint8Array | string): Promise<void> {
    if (typeof scheme !== 'string' || scheme === '') throw refuse('scheme', 'must be a name')
    if (typeof auth !== 'string' && !isBytes(auth)) throw refuse('auth', 'must be a Uint8Array or a string')
    const answered = this.#session.authenticate(scheme, typeof auth === 'string' ? utf8(auth) : copyArgument(auth))
    this.#gate?.credentialsAdded()
    return answered
  }

  async addKey(pair: KeyPair, options: CallOptions = {}): Promise<void> {
    this.#keyAuth?.check(pair)
    await this.connected(options)
    await this.#session.authenticate('key', await this.#prove(pair, this.sessionId, this.#session.password))
    this.#keys.add(pair)
  }

  /**
   * Returns a proof that this client has the private key: the public key and a signature that is
   * valid for this session only.
   */
  async #prove(pair: KeyPair, session: SessionId, password: Uint8Array): Promise<Uint8Array> {
    if (this.#keyAuth === undefined) throw refuse('keyAuth', 'is needed to prove keys')
    return this.#keyAuth.prove(pair, session, password)
  }

  async whoAmI(options: CallOptions = {}): Promise<readonly { readonly scheme: string; readonly user: string }[]> {
    return this.#requests.ask(
      { kind: 'whoAmI' },
      {
        signal: this.#signalOf(options),
        read: ({ clientInfo }) => clientInfo.map(({ authScheme, user }) => ({ scheme: authScheme, user })),
      },
    )
  }

  /**
   * Resolves with the sorted paths of this session's ephemeral nodes that are in the chroot and
   * start with `prefix`.
   */
  async getEphemerals(prefix = '/', options: CallOptions = {}): Promise<readonly string[]> {
    checkPath(prefix, 'prefix')
    const request = { kind: 'getEphemerals', prefixPath: this.#chroot.absolute(prefix) } as const
    return this.#requests.ask(request, {
      path: prefix,
      signal: this.#signalOf(options),
      read: ({ ephemerals }) => this.#chroot.within(ephemerals).sort(),
    })
  }

  async getAllChildrenNumber(path: string, options: CallOptions = {}): Promise<number> {
    checkPath(path)
    const request = { kind: 'getAllChildrenNumber', path: this.#chroot.absolute(path) } as const
    return this.#requests.ask(request, {
      path,
      signal: this.#signalOf(options),
      read: ({ totalNumber }) => totalNumber,
    })
  }

  async watch(path: string, options: StreamOptions = {}): Promise<AsyncIterableIterator<WatchNotice>> {
    return this.#watches.stream(path, this.#checked(options, 'stream'), (stream) => {
      if (this.state !== 'connected') stream.interrupted('lost', this.lastZxid)
    })
  }

  /**
   * Call this when the page's replica has newer data while there is no connection. Waiting reads
   * are tried again, and iterators tell their readers to read again.
   */
  localDataChanged(): void {
    this.#session.readOffline()
    this.#watches.interrupted('resync', this.lastZxid)
    this.#watches.interrupted('lost', this.lastZxid)
  }

  /**
   * Ends the watches that would carry over into the next session. Call it when no session follows.
   */
  endWatches(error: KeeperError): void {
    this.#watches.endAll(error)
  }

  /**
   * Ends the session. Pending and later calls reject with `Closed`, or with `UpdateNeeded` if
   * `reason` is an error with that code.
   */
  close(reason: string | KeeperError = 'closed by its owner'): Promise<void> {
    if (this.#closing === null) {
      const code = hasCode(reason, 'UpdateNeeded') ? 'UpdateNeeded' : 'Closed'
      const end = { code, reason: typeof reason === 'string' ? reason : reason.message } as const
      const closeCall = this.#requests.prepare({ kind: 'closeSession' }, { write: true, read: () => undefined })
      const close = (): Promise<void> => this.#session.close(closeCall, closeCall.promise, end)
      this.#closing = this.#gate?.closing(scopeOf(this).requeue)?.then(close) ?? close()
    }
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Passes a change of the session's state on to the listeners and to the watch streams (the
   * iterators that `watch()` returns). Streams get `lost` when the connection breaks. When it is
   * back they get `resumed` if all missed changes were replayed, and otherwise `resync`.
   */
  #changed(change: StateChange): void {
    if (change.state === 'suspended') this.#watches.interrupted('lost', this.lastZxid)
    // If the server can replay missed changes, the `resumed` callback in the constructor notifies
    // the streams, after those changes have arrived.
    if (change.state === 'connected' && !this.#session.resumes) this.#watches.interrupted('resync', this.lastZxid)
    if (change.state === 'closed' || change.state === 'lost') {
      const end = sessionError(this.endCode, change.reason)
      this.#watches.end(end)
      this.#listeners.end(end)
    }
    this.#listeners.notify(change)
  }
}
