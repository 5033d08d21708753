import { VERSION } from '../base/build.ts'
import { debug, swallow } from '../base/debug.ts'
import { KeeperError } from '../base/errors.ts'
import { NO_SESSION, type SessionId } from '../base/ids.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { ConnectResponse, WatcherEvent } from '../jute/headers.ts'
import { afterMicrotasks } from './after-microtasks.ts'
import type { ClientState, StateChange } from './api.ts'
import type { FailureCode, PendingCall } from './call.ts'
import type { Clock } from './clock.ts'
import { Connection } from './connection.ts'
import { Credentials } from './credentials.ts'
import { EventCursor } from './event-cursor.ts'
import type { Connector, FramePipe } from './frame-pipe.ts'
import type { MakeOfflineReads } from './offline-reads.ts'
import { newerServer, OLDER_SERVER } from './other-version.ts'
import { ReconnectTimer } from './reconnect-timer.ts'
import { RequestNumbers } from './request-numbers.ts'
import { sessionError, withWhy } from './session-error.ts'

/** What a session needs from its client, and what it reports to it. */
export interface SessionTerms {
  readonly clock: Clock
  /** Returns a random number, 0 ≤ x < 1. */
  readonly random: () => number
  /** The session timeout to request, in milliseconds. */
  readonly timeout: number
  /** True if the replica keeps the session alive itself, so that the client sends no pings. */
  readonly keptByHost: boolean
  /** See `ClientOptions.isSessionAlive`. */
  readonly isAlive: (() => Promise<boolean>) | undefined
  /** The session of another client, to take over. */
  readonly resume: { readonly id: SessionId; readonly password: Uint8Array } | undefined
  /**
   * The preceding session, which has ended. The new one takes over its credentials and its position
   * in the stream of watch events.
   */
  readonly previous: Session | undefined
  /**
   * Signs the new session's id and password with each of the client's private keys. The results,
   * the *key proofs*, are credentials that are valid for this session only.
   */
  readonly prove: (id: SessionId, password: Uint8Array) => Promise<readonly Uint8Array[]>
  /** A watch has fired. `zxid` is that of the change; 0 or −1 if the server does not send it. */
  readonly event: (event: WatcherEvent, zxid: number) => void
  /** Use ZooKeeper's protocol without Tabkeeper's extensions. */
  readonly plain: boolean
  /** Answers reads that need no session and set no watch, while there is no connection. */
  readonly offlineReads: MakeOfflineReads | undefined
  /** See `ClientOptions.watchesOffline`. */
  readonly watchesOffline: boolean
  /** See `ClientOptions.whyUnconnected`. */
  readonly whyUnconnected: (() => string | undefined) | undefined
  /**
   * Returns the packets that restore all watches on a new connection. If `resumes` is true, they
   * also ask the server to replay the changes after `since`.
   */
  readonly rewatch: (since: Zxid, resumes: boolean) => readonly Uint8Array[]
  /**
   * Called after a reconnect. `all` is true if the server has replayed all watch events that were
   * missed, and false if it could not.
   */
  readonly resumed: (all: boolean) => void
  /** See `ClientOptions.onOlderServer`. */
  readonly olderServer: ((message: string) => void) | undefined
  readonly changed: (change: StateChange) => void
}

/** Why a session has ended, or is about to. */
interface SessionEnd {
  readonly code: FailureCode
  readonly reason: string
}

/** How long a read of an expired session waits for the page's replica, in milliseconds. */
const LAST_READ_MS = 1000
const NO_PASSWORD = new Uint8Array(16)
/**
 * The number of microtasks between a call and the sending of its frame. When several replies arrive
 * together, their callers make their next calls within that time, so those calls share one frame.
 */
const GATHERING_MICROTASKS = 24

/**
 * One ZooKeeper session across successive connections. It holds the session's state, queues calls
 * while there is no connection, reconnects with backoff, and expires the session if that takes
 * longer than the session timeout. Calls are sent in frames, which are batches of requests.
 *
 * The handshake *offers* Tabkeeper's protocol extensions, called additions. A Tabkeeper replica
 * answers with a *grant*, a ZooKeeper server does not. With a grant, the server replays the watch
 * events that were missed, and writes are *numbered*: they keep their request id across
 * connections, so that a resent write is not applied twice.
 */
export class Session {
  readonly #connector: Connector
  readonly #terms: SessionTerms
  readonly #reconnect: ReconnectTimer
  readonly #credentials: Credentials
  #state: ClientState = 'connecting'
  #id: SessionId
  #password: Uint8Array
  #timeout: number
  readonly #numbers: RequestNumbers
  /** Tracks up to which zxid replies and watch events have arrived. */
  readonly #cursor: EventCursor
  readonly #startedAt: number
  /**
   * False if this session succeeds another one, until it has made key proofs with the keys that it
   * inherited.
   */
  #hasProvenKeys: boolean
  /** VERSION if the last connection was granted the additions, and 0 on a ZooKeeper server. */
  additions = 0
  /**
   * True while watches may rest on reads from before this session. The ensemble may have continued
   * without that data, as after a restore, so replaying its changes is not enough.
   */
  #mustResync: boolean
  #connection: Connection | null = null
  /** The calls that wait to be sent or resent, in order. */
  #waiting: PendingCall[] = []
  /** The calls that are held back, in order, by the stop for which they are. */
  #held: { readonly stop: number; readonly calls: PendingCall[] }[] = []
  /** Passes reads to this page's own replica while there is no connection. */
  readonly #offline: ReturnType<MakeOfflineReads> | undefined
  /** True while a flush is scheduled. */
  #flushing = false
  /** The error for new calls, from the moment at which `close` has sent its request. */
  #closing: SessionEnd | null = null
  /** While `suspended`, the time at which the session expires, by `clock`. */
  #deadline: number | null = null
  #cancelDeadline: (() => void) | null = null
  #end: SessionEnd | null = null
  #overSince = Number.NEGATIVE_INFINITY
  /** Set while `withWaitLimit` runs. */
  #waitLimit: number | null = null

  constructor(connector: Connector, terms: SessionTerms) {
    this.#connector = connector
    this.#terms = terms
    this.#id = terms.resume?.id ?? NO_SESSION
    this.#password = terms.resume?.password ?? NO_PASSWORD
    this.#timeout = terms.timeout
    this.#numbers = new RequestNumbers(terms.random)
    const { previous, clock, random, keptByHost } = terms
    const previousTimer = previous === undefined ? previous : previous.#reconnect
    this.#reconnect = new ReconnectTimer(clock, random, keptByHost, previousTimer)
    this.#credentials = new Credentials(previous === undefined ? previous : previous.#credentials)
    this.#cursor = previous === undefined ? new EventCursor() : previous.#cursor
    this.#startedAt = terms.clock.now()
    this.#hasProvenKeys = previous === undefined
    this.#mustResync = terms.watchesOffline
    const dropDone = (): void => {
      this.#waiting = this.#waiting.filter((call) => !call.done)
    }
    this.#offline = terms.offlineReads?.({
      withWatches: terms.watchesOffline,
      cursor: this.#cursor,
      isAway: () => this.#isAway || this.#end !== null,
      answered: dropDone,
    })
  }

  get state(): ClientState {
    return this.#state
  }
  get id(): SessionId {
    return this.#id
  }
  get password(): Uint8Array {
    return this.#password
  }
  get timeout(): number {
    return this.#timeout
  }
  get lastZxid(): Zxid {
    return this.#cursor.lastZxid
  }
  /** Like `lastZxid`, but also counts watch events and the reads without a connection. */
  get newestZxid(): Zxid {
    return this.#cursor.newest
  }

  /** True if the server of the last connection can replay the events that watches have missed. */
  get resumes(): boolean {
    return this.additions > 0
  }

  /**
   * True if the server of the last connection is known to keep several watches per client and path.
   * Before ZooKeeper 3.9, a new watch replaces the old one.
   */
  get watchesCoexist(): boolean {
    return this.resumes || this.#terms.watchesOffline
  }

  /** The error code that ended the session. Only meaningful once it has ended. */
  get endCode(): FailureCode {
    return this.#end?.code ?? 'Closed'
  }

  /** The error that the session has ended with, or null while it is alive. */
  get endError(): KeeperError | null {
    return this.#end && sessionError(this.#end.code, this.#end.reason)
  }

  /**
   * When the session expired, by `clock`. −Infinity if the time is unknown, because the client only
   * learned of the end from the server afterwards.
   */
  get overSince(): number {
    return this.#overSince
  }

  /**
   * True while the client is *away*: it has no connection, but it had one before, or this page has
   * a replica of its own. While the client is away, calls wait for at most a session timeout, and
   * the page's replica, if any, answers reads that set no watch.
   */
  get #isAway(): boolean {
    const { previous, offlineReads } = this.#terms
    return this.#state === 'suspended' || (this.#state === 'connecting' && (previous ?? offlineReads) !== undefined)
  }

  /** Starts to connect. */
  start(): void {
    void this.#connect()
  }

  /**
   * Sends the call as soon as there is a connection. Concurrent calls are batched into one frame.
   */
  submit(call: PendingCall): void {
    if (this.#end !== null) this.#endCall(call, this.#end.code, this.#end.reason)
    else if (this.#closing !== null) call.fail(this.#closing.code, this.#closing.reason)
    else if (this.#held.length > 0) this.#held.at(-1)?.calls.push(call)
    else {
      this.#waiting.push(call)
      if (!this.#isAway) return this.#flushSoon()
      this.#offline?.add(call)
      if (this.#state !== 'connecting') return
      this.#terms.clock.after(this.#waitLimit ?? this.#timeout, () => this.#giveUp(call))
    }
  }

  /**
   * Runs `submit`. The calls that it submits synchronously wait only `ms` milliseconds for this
   * session to open, because they have already waited in the previous one.
   */
  withWaitLimit<T>(ms: number, submit: () => T): T {
    this.#waitLimit = ms
    try {
      return submit()
    } finally {
      this.#waitLimit = null
    }
  }

  /**
   * Sends no later call over this connection until `release` names this stop (see `StopDetector`).
   * If the session turns out to have ended, these calls are then known not to have been applied.
   */
  holdBack(stop: number): void {
    if (this.#state === 'connected' && this.#held.at(-1)?.stop !== stop) this.#held.push({ stop, calls: [] })
  }

  /** Like `submit` while there is a connection, but for a call that must not be held back. */
  submitAhead(call: PendingCall): void {
    this.#waiting.push(call)
    this.#flushSoon()
  }

  /** Sends the calls that were held back for this stop or an earlier one. The default is all. */
  release(upTo = Number.POSITIVE_INFINITY): void {
    if (this.#held.length === 0) return
    this.#waiting = [...this.#waiting, ...this.#held.flatMap(({ stop, calls }) => (stop <= upTo ? calls : []))]
    this.#held = this.#held.filter(({ stop }) => stop > upTo)
    this.#flushSoon()
  }

  /**
   * Rejects a call of an ended session. With `watchesOffline`, plain reads are still answered for
   * one timeout after the session has expired offline, so that a listing in progress can finish.
   */
  #endCall(call: PendingCall, code: FailureCode, reason: string): void {
    const { clock, watchesOffline, whyUnconnected } = this.#terms
    const why = code === 'SessionExpired' ? whyUnconnected?.() : undefined
    const left = watchesOffline && call.isPlainRead ? this.#overSince + this.#timeout - clock.now() : 0
    if (left <= 0) return call.fail(code, withWhy(reason, why))
    this.#offline?.add(call)
    clock.after(Math.min(left, LAST_READ_MS), () => call.fail(code, withWhy(reason, why)))
  }

  /** Passes the waiting reads to this page's own replica. */
  readOffline(): void {
    if (this.#offline !== undefined) for (const call of this.#waiting) this.#offline.add(call)
  }

  /**
   * Rejects a call that has waited a whole session timeout for a new session. (While a session is
   * suspended, its deadline limits the wait instead.)
   */
  #giveUp(call: PendingCall): void {
    if (this.#state !== 'connecting') return
    call.fail('SessionExpired', withWhy('no new session for a whole session timeout', this.#terms.whyUnconnected?.()))
    while (this.#waiting[0]?.done) this.#waiting.shift()
  }

  authenticate(scheme: string, auth: Uint8Array): Promise<void> {
    if (this.#end !== null) return Promise.reject(this.endError)
    // Send earlier calls first, because the new credentials must not apply to them.
    this.release()
    this.#fillFrame()
    const { packet, answered } = this.#credentials.add(scheme, auth)
    if (this.#connection !== null && this.#state === 'connected') {
      this.#credentials.lastWasSent()
      this.#connection.addSpecial(packet)
      this.#flushSoon()
    }
    return answered
  }

  /**
   * Ends the session. If there is a connection, it first sends `closeCall`, a closeSession request,
   * and waits for `answered`, the promise of its reply. Calls then reject with `end`.
   */
  async close(closeCall: PendingCall, answered: Promise<unknown>, end: SessionEnd): Promise<void> {
    const { code, reason } = end
    // A lost session ends once more for an update, because SessionExpired would invite a retry.
    if (this.#state === 'lost' && code === 'UpdateNeeded') this.#end = null
    else if (this.#end !== null || this.#closing !== null) return
    if (this.#connection === null || this.#state !== 'connected') {
      this.finish(code, reason)
      return
    }
    this.release()
    this.#waiting.push(closeCall)
    this.#fillFrame()
    this.#connection.flush()
    this.#closing = code === 'Closed' ? { code, reason: 'the client is closing' } : end
    const cancel = this.#terms.clock.after(this.#timeout, () => closeCall.fail('ConnectionLoss', 'no answer'))
    await answered.catch(swallow())
    cancel()
    this.finish(code, reason)
  }

  /**
   * Ends the session, and rejects all pending calls with this error. Calling `finish` again has no
   * effect.
   */
  finish(code: FailureCode, reason: string): void {
    if (this.#end !== null) return
    this.release()
    this.#end = { code, reason }
    this.#state = code === 'Closed' || code === 'UpdateNeeded' ? 'closed' : 'lost'
    this.#reconnect.stop()
    this.#clearDeadline()
    this.#connection?.end(reason)
    this.#connection = null
    const waiting = this.#waiting
    this.#waiting = []
    for (const call of waiting) this.#endCall(call, code, reason)
    this.#credentials.end(sessionError(code, reason))
    this.#report(reason)
  }

  async #connect(): Promise<void> {
    let pipe: FramePipe
    try {
      pipe = await this.#connector()
    } catch (error) {
      const code = error instanceof KeeperError ? error.code : null
      const reason = error instanceof Error ? error.message : String(error)
      // Retry, except in two cases: the connector knows that the session has expired, or the
      // servers are full and this client has never had a session.
      if (code === 'SessionExpired') this.finish(code, reason)
      else if (code !== 'TooManySessions' || !this.#endIfNew(reason)) this.#retry()
      return
    }
    if (this.#end !== null) {
      pipe.close()
      return
    }
    const connection = new Connection(
      pipe,
      {
        established: (response) => this.#established(connection, response),
        replied: (zxid) => {
          this.#cursor.replied(zxid as Zxid)
          this.#mustResync = false
          // The reply may have made space for calls that backpressure has held back.
          if (this.#waiting.length > 0) this.#flushSoon()
        },
        event: (event, zxid) => {
          // The server deletes the ephemeral nodes of a closing session. Drop those events, because
          // to the session's own watches it would look as if another client had deleted the nodes.
          if (this.#closing === null && this.#cursor.isNew(event, zxid)) this.#terms.event(event, zxid)
        },
        resumed: (all) => this.#terms.resumed(all && !this.#mustResync),
        authenticated: (err) => {
          if (err === 0) this.#credentials.accepted()
          else this.finish('AuthFailed', 'the server refused the credentials')
        },
        otherVersion: (version) => this.#otherVersion(version),
        unanswered: () => this.#reconnect.unanswered(),
        lost: (reason, repeatable, full) => {
          // `full` means that the server accepts no more clients.
          if (!full || !this.#endIfNew(reason)) this.#lost(reason, repeatable)
        },
      },
      {
        protocolVersion: 0,
        lastZxidSeen: this.#lastZxidSeen,
        timeOut: this.#terms.timeout,
        sessionId: this.#id,
        passwd: this.#password,
        readOnly: false,
        ...(this.#terms.plain ? {} : { offer: this.#numbers.offer }),
      },
      {
        clock: this.#terms.clock,
        pings: !this.#terms.keptByHost,
        answerTimeout: this.#reconnect.answerTimeout(this.#timeout, this.#id !== NO_SESSION),
      },
    )
    this.#connection = connection
    connection.open()
  }

  /**
   * The zxid to send in the handshake, normally that of the last reply. A server that is behind
   * this zxid refuses the connection until it has caught up. The servers of a recreated ensemble
   * would never catch up. So a client that has waited longer than its timeout for a new session
   * sends 0 instead.
   */
  get #lastZxidSeen(): Zxid {
    const isLong = this.#terms.clock.now() - this.#startedAt > this.#timeout
    return this.#id === NO_SESSION && isLong ? ZXID_NONE : this.#cursor.lastZxid
  }

  /**
   * Handles a server that is full. A client that never had a session ends with TooManySessions, and
   * this returns true. Any other client should retry, and this returns false.
   */
  #endIfNew(reason: string): boolean {
    if (this.#id !== NO_SESSION || this.#terms.previous !== undefined) return false
    this.finish('TooManySessions', reason)
    return true
  }

  /** Ends the session if the server is newer. An older server is retried until it is updated. */
  #otherVersion(version: number): void {
    if (version > VERSION) this.finish('UpdateNeeded', newerServer(version))
    else this.#terms.olderServer?.(OLDER_SERVER)
  }

  /**
   * Handles the server's connect response: resends the credentials, the watches and the waiting
   * calls, in that order, and reports `connected`.
   */
  #established(connection: Connection, response: ConnectResponse): void {
    if (response.timeOut <= 0) {
      this.finish('SessionExpired', 'the session is over')
      return
    }
    if (response.grant !== undefined && response.grant.version !== VERSION) {
      this.#otherVersion(response.grant.version)
      connection.end('the server has another version')
      return
    }
    this.#id = response.sessionId
    this.#password = response.passwd.slice()
    this.#timeout = response.timeOut
    if (!this.#hasProvenKeys) return this.#proveKeys(connection, response)
    this.#state = 'connected'
    this.#clearDeadline()
    this.#reconnect.succeeded()
    // `continued` means that the server still knows this client's numbered writes, and
    // `grant.since` is the zxid at which it began to track them.
    this.additions = response.grant?.version ?? 0
    if (response.grant?.continued !== true) this.#restartNumbers()
    this.#numbers.since = response.grant?.since ?? 0
    if (this.resumes) connection.startNumbering(this.#numbers)
    for (const packet of this.#credentials.packets()) connection.addSpecial(packet)
    // Restore the watches. With a grant, the server replays all events after `since`, and the
    // cursor filters out those that had already arrived.
    if (this.resumes) this.#cursor.resumed()
    const since = this.resumes ? this.#cursor.resumeFrom : this.#cursor.lastZxid
    for (const packet of this.#terms.rewatch(since, this.resumes)) connection.addSpecial(packet)
    this.#fillFrame()
    connection.flush()
    this.#report('connected')
  }

  /**
   * Adds key proofs for this session to the credentials, and then continues with `#established`.
   */
  #proveKeys(connection: Connection, response: ConnectResponse): void {
    const proved = (proofs: readonly Uint8Array[]): void => {
      this.#hasProvenKeys = true
      for (const proof of proofs) this.#credentials.add('key', proof).answered.catch(swallow())
      if (this.#connection === connection) this.#established(connection, response)
    }
    this.#terms.prove(this.#id, this.#password).then(proved, (error) => connection.end(`no proof of a key: ${error}`))
  }

  /**
   * Restarts the numbering of writes, because the server does not know the current numbers. The
   * server then cannot tell whether a write that was already sent has been applied, so such calls
   * fail. All other calls are sent as new requests.
   */
  #restartNumbers(): void {
    this.#numbers.restart()
    for (const call of this.#waiting) {
      if (call.uncertain) call.fail('ConnectionLoss', 'its reply was lost, and the server does not know the request')
      call.number = 0
    }
  }

  /**
   * Handles a lost connection: suspends the session, starts its expiry timer, and reconnects.
   * `repeatable` lists the unanswered calls that are safe to resend.
   */
  #lost(reason: string, repeatable: readonly PendingCall[]): void {
    this.#connection = null
    this.release()
    if (this.#end !== null || this.#closing !== null) {
      const { code, reason: why } = this.#end ?? { code: 'ConnectionLoss', reason }
      for (const call of [...repeatable, ...this.#waiting]) call.fail(code, why)
      return
    }
    // Resent calls keep their order, ahead of newer calls.
    this.#waiting = [...repeatable, ...this.#waiting]
    if (this.#state === 'connected') {
      this.#state = 'suspended'
      this.#setDeadline(this.#terms.isAlive)
      this.#report(reason)
      this.readOffline()
    }
    this.#retry()
  }

  /** Ends the session after its timeout, unless `isAlive` then grants it one more. */
  #setDeadline(isAlive?: SessionTerms['isAlive']): void {
    const deadline = this.#terms.clock.now() + this.#timeout
    this.#deadline = deadline
    const expire = async (): Promise<void> => {
      const wasKept = isAlive !== undefined && (await isAlive())
      if (this.#deadline !== deadline) return
      if (wasKept) return this.#setDeadline()
      this.#overSince = deadline
      this.finish('SessionExpired', 'no connection for a whole session timeout')
    }
    this.#cancelDeadline = this.#terms.clock.after(this.#timeout, () => void expire())
  }

  #retry(): void {
    if (this.#end === null) this.#reconnect.after(() => void this.#connect())
  }

  #flushSoon(): void {
    if (this.#flushing) return
    this.#flushing = true
    afterMicrotasks(GATHERING_MICROTASKS, () => {
      this.#flushing = false
      this.#fillFrame()
      this.#connection?.flush()
    })
  }

  /** Adds waiting calls to the connection's next frame, until the connection is full. */
  #fillFrame(): void {
    if (this.#connection === null || this.#state !== 'connected') return
    let sent = 0
    for (const call of this.#waiting) {
      if (!call.done) {
        if (this.#connection.isFullFor(call)) break
        this.#connection.add(call)
      }
      sent++
    }
    this.#waiting.splice(0, sent)
  }

  #clearDeadline(): void {
    this.#cancelDeadline?.()
    this.#cancelDeadline = null
    this.#deadline = null
  }

  #report(reason: string): void {
    debug?.('session', `${this.#state}: ${reason}`)
    this.#terms.changed({ state: this.#state, reason, deadline: this.#deadline })
  }
}
