import { KeeperError } from '../base/errors.ts'
import { NO_SESSION, type SessionId } from '../base/ids.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import { ADDITIONS_VERSION_MIN, type ConnectResponse, type WatcherEvent } from '../jute/headers.ts'
import { afterMicrotasks } from './after-microtasks.ts'
import type { ClientState, StateChange } from './api.ts'
import type { FailureCode, PendingCall } from './call.ts'
import type { Clock } from './clock.ts'
import { Connection } from './connection.ts'
import { Credentials } from './credentials.ts'
import { EventCursor } from './event-cursor.ts'
import type { Connector, FramePipe } from './frame-pipe.ts'
import { type AskOffline, OfflineReads } from './offline-reads.ts'
import { ReconnectTimer } from './reconnect-timer.ts'
import { RequestNumbers } from './request-numbers.ts'

/** What a session needs from its client, and what it reports to it. */
export interface SessionTerms {
  readonly clock: Clock
  /** A random number, 0 ≤ x < 1. */
  readonly random: () => number
  /** The session timeout to ask for, in milliseconds. */
  readonly timeout: number
  /** See ClientOptions. */
  readonly keptByHost: boolean
  /** The session of another client, to take over. */
  readonly resume: { readonly id: SessionId; readonly password: Uint8Array } | undefined
  /**
   * The client's session before this one, which is over. This one takes over its credentials, and
   * which changes it has seen.
   */
  readonly previous: Session | undefined
  /** Makes the proofs of the client's keys for a new session. */
  readonly prove: (id: SessionId, password: Uint8Array) => Promise<readonly Uint8Array[]>
  /** A watch has fired. `zxid` is that of the change; 0 or −1 if the server does not send it. */
  readonly event: (event: WatcherEvent, zxid: number) => void
  /** Use ZooKeeper's protocol without additions. */
  readonly plain: boolean
  /** Answers plain reads while there is no connection. */
  readonly askOffline: AskOffline | undefined
  /**
   * The packets that set all watches again over a new connection. With `resumes` the server also
   * reports the changes after `since`.
   */
  readonly rewatch: (since: Zxid, resumes: boolean) => readonly Uint8Array[]
  /** The server has reported all changes since the last connection, or (false) it cannot. */
  readonly resumed: (all: boolean) => void
  readonly changed: (change: StateChange) => void
}

const OLDER_SERVER = 'the page or gateway that serves this client runs an older release: reload or update it'
const NO_PASSWORD = new Uint8Array(16)
/**
 * How many microtasks after a call its frame is sent. Callers whose replies have arrived together
 * make their next calls within this number of microtasks, so that all of these leave in one frame.
 */
const GATHERING_MICROTASKS = 24

/**
 * A session, over one connection after the other: its state, the requests that wait for a
 * connection, and its end.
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
  readonly #cursor: EventCursor
  readonly #startedAt: number
  #hasProvenKeys: boolean
  #resumes = false
  #connection: Connection | null = null
  #waiting: PendingCall[] = []
  readonly #offline: OfflineReads | null
  #flushing = false
  #closing = false
  #deadline: number | null = null
  #cancelDeadline: (() => void) | null = null
  #end: { readonly code: FailureCode; readonly reason: string } | null = null
  #overSince = Number.NEGATIVE_INFINITY

  constructor(connector: Connector, terms: SessionTerms) {
    this.#connector = connector
    this.#terms = terms
    this.#id = terms.resume?.id ?? NO_SESSION
    this.#password = terms.resume?.password ?? NO_PASSWORD
    this.#timeout = terms.timeout
    this.#reconnect = new ReconnectTimer(terms.clock, terms.random, terms.keptByHost)
    this.#numbers = new RequestNumbers(terms.random)
    const { previous } = terms
    this.#credentials = new Credentials(previous === undefined ? previous : previous.#credentials)
    this.#cursor = previous === undefined ? new EventCursor() : previous.#cursor
    this.#startedAt = terms.clock.now()
    this.#hasProvenKeys = previous === undefined
    const dropDone = (): void => {
      this.#waiting = this.#waiting.filter((call) => !call.done)
    }
    this.#offline =
      terms.askOffline === undefined
        ? null
        : new OfflineReads(
            terms.askOffline,
            () => this.#isAway,
            () => this.#cursor.newest,
            dropDone,
          )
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

  /** Does the server of the last connection report the changes that watches have missed? */
  get resumes(): boolean {
    return this.#resumes
  }

  /**
   * Does that server keep several watches of a client on one path? Before ZooKeeper 3.9 a new one
   * replaces the old one.
   */
  get watchesCoexist(): boolean {
    return this.#resumes
  }

  /** Why the session is over, once it is. */
  get endCode(): FailureCode {
    return this.#end?.code ?? 'Closed'
  }

  /**
   * When the session ended, by `clock`. −Infinity if only the server knows: the client has heard it
   * later.
   */
  get overSince(): number {
    return this.#overSince
  }

  /**
   * Is there no connection, although the client had one before or this page has a replica? Then no
   * call waits longer than a session timeout, and the replica answers plain reads.
   */
  get #isAway(): boolean {
    const { previous, askOffline } = this.#terms
    return this.#state === 'suspended' || (this.#state === 'connecting' && (previous ?? askOffline) !== undefined)
  }

  start(): void {
    void this.#connect()
  }

  /**
   * Sends the call as soon as there is a connection. Calls that are made together are sent
   * together.
   */
  submit(call: PendingCall): void {
    if (this.#end !== null) call.fail(this.#end.code, this.#end.reason)
    else if (this.#closing) call.fail('Closed', 'the client is closing')
    else {
      this.#waiting.push(call)
      if (!this.#isAway) return this.#flushSoon()
      this.#offline?.add(call)
      if (this.#state === 'connecting') this.#terms.clock.after(this.#timeout, () => this.#giveUp(call))
    }
  }

  /**
   * Ends the wait of a call for a new session, which may take long. (While the session is
   * suspended, its deadline does that.)
   */
  #giveUp(call: PendingCall): void {
    if (this.#state !== 'connecting') return
    call.fail('SessionExpired', 'no new session for a whole session timeout')
    while (this.#waiting[0]?.done) this.#waiting.shift()
  }

  authenticate(scheme: string, auth: Uint8Array): Promise<void> {
    if (this.#end !== null) return Promise.reject(new KeeperError(this.#end.code, this.#end.reason))
    // Earlier calls are sent first, because the new rights do not count for them.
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
   * Sends `closeCall`, a closeSession request, if there is a connection; waits for its answer, and
   * ends the session.
   */
  async close(closeCall: PendingCall, answered: Promise<unknown>, reason: string): Promise<void> {
    if (this.#end !== null || this.#closing) return
    if (this.#connection === null || this.#state !== 'connected') {
      this.finish('Closed', reason)
      return
    }
    this.#waiting.push(closeCall)
    this.#fillFrame()
    this.#connection.flush()
    this.#closing = true
    const cancel = this.#terms.clock.after(this.#timeout, () => closeCall.fail('ConnectionLoss', 'no answer'))
    await answered.catch(() => undefined)
    cancel()
    this.finish('Closed', reason)
  }

  /** Ends the session, and all calls that wait, with this error. Only the first error counts. */
  finish(code: FailureCode, reason: string): void {
    if (this.#end !== null) return
    this.#end = { code, reason }
    this.#state = code === 'Closed' ? 'closed' : 'lost'
    this.#reconnect.stop()
    this.#clearDeadline()
    this.#connection?.end(reason)
    this.#connection = null
    const waiting = this.#waiting
    this.#waiting = []
    for (const call of waiting) call.fail(code, reason)
    this.#credentials.end(new KeeperError(code, reason))
    this.#report(reason)
  }

  async #connect(): Promise<void> {
    let pipe: FramePipe
    try {
      pipe = await this.#connector()
    } catch (error) {
      const code = error instanceof KeeperError ? error.code : null
      const reason = error instanceof Error ? error.message : String(error)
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
          if (this.#waiting.length > 0) this.#flushSoon()
        },
        event: (event, zxid) => {
          // The server deletes the ephemeral nodes of a session that closes. To its watches that
          // would look as if another client had deleted them.
          if (!this.#closing && this.#cursor.isNew(event, zxid)) this.#terms.event(event, zxid)
        },
        resumed: (all) => this.#terms.resumed(all),
        authenticated: (err) => {
          if (err === 0) this.#credentials.accepted()
          else this.finish('AuthFailed', 'the server refused the credentials')
        },
        unanswered: () => this.#reconnect.unanswered(),
        lost: (reason, repeatable, full) => {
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
        answerTimeout: this.#reconnect.answerTimeout(Math.max(1000, this.#timeout / 3), Math.max(1000, this.#timeout)),
      },
    )
    this.#connection = connection
    connection.open()
  }

  /**
   * The zxid of the last reply. A server that has less refuses the connection, until it has caught
   * up. If the ensemble was created again, it never does; so a client that has waited for a session
   * for longer than its timeout says that it has seen nothing.
   */
  get #lastZxidSeen(): Zxid {
    const isLong = this.#terms.clock.now() - this.#startedAt > this.#timeout
    return this.#id === NO_SESSION && isLong ? ZXID_NONE : this.#cursor.lastZxid
  }

  /**
   * Handles a server that cannot serve this client. A new client ends with `code`, and this returns
   * true. A client that has a session, or has had one, tries again.
   */
  #endIfNew(reason: string, code: FailureCode = 'TooManySessions'): boolean {
    if (this.#id !== NO_SESSION || this.#terms.previous !== undefined) return false
    this.finish(code, reason)
    return true
  }

  #established(connection: Connection, response: ConnectResponse): void {
    if (response.timeOut <= 0) {
      this.finish('SessionExpired', 'the session is over')
      return
    }
    if (response.grant !== undefined && response.grant.version < ADDITIONS_VERSION_MIN) {
      if (!this.#endIfNew(OLDER_SERVER, 'UpdateNeeded')) connection.end(OLDER_SERVER)
      return
    }
    this.#id = response.sessionId
    this.#password = response.passwd.slice()
    this.#timeout = response.timeOut
    if (!this.#hasProvenKeys) return this.#proveKeys(connection, response)
    this.#state = 'connected'
    this.#clearDeadline()
    this.#reconnect.succeeded()
    this.#resumes = response.grant !== undefined
    if (response.grant?.continued !== true) this.#restartNumbers()
    this.#numbers.since = response.grant?.since
    if (this.#resumes) connection.startNumbering(this.#numbers)
    for (const packet of this.#credentials.packets()) connection.addSpecial(packet)
    if (this.#resumes) this.#cursor.resumed()
    const since = this.#resumes ? this.#cursor.resumeFrom : this.#cursor.lastZxid
    for (const packet of this.#terms.rewatch(since, this.#resumes)) connection.addSpecial(packet)
    this.#fillFrame()
    connection.flush()
    this.#report('connected')
  }

  /** Proves the client's keys to a new session, and then continues with `#established`. */
  #proveKeys(connection: Connection, response: ConnectResponse): void {
    const proved = (proofs: readonly Uint8Array[]): void => {
      this.#hasProvenKeys = true
      for (const proof of proofs) this.#credentials.add('key', proof).answered.catch(() => undefined)
      if (this.#connection === connection) this.#established(connection, response)
    }
    this.#terms.prove(this.#id, this.#password).then(proved, (error) => connection.end(`no proof of a key: ${error}`))
  }

  /**
   * The server does not know the numbers of this session's writes. So it cannot say whether those
   * that were sent have been applied, and these calls fail. All others are sent as new ones.
   */
  #restartNumbers(): void {
    this.#numbers.restart()
    for (const call of this.#waiting) {
      if (call.uncertain) call.fail('ConnectionLoss', 'its reply was lost, and the server does not know the request')
      call.number = 0
    }
  }

  #lost(reason: string, repeatable: readonly PendingCall[]): void {
    this.#connection = null
    if (this.#end !== null || this.#closing) {
      const { code, reason: why } = this.#end ?? { code: 'ConnectionLoss', reason }
      for (const call of [...repeatable, ...this.#waiting]) call.fail(code, why)
      return
    }
    // Calls that are sent again keep their order, before newer ones.
    this.#waiting = [...repeatable, ...this.#waiting]
    if (this.#state === 'connected') {
      this.#state = 'suspended'
      const deadline = this.#terms.clock.now() + this.#timeout
      this.#deadline = deadline
      this.#cancelDeadline = this.#terms.clock.after(this.#timeout, () => {
        this.#overSince = deadline
        this.finish('SessionExpired', 'no connection for a whole session timeout')
      })
      this.#report(reason)
      if (this.#offline !== null) for (const call of this.#waiting) this.#offline.add(call)
    }
    this.#retry()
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

  /** Adds the waiting calls to the connection's next frame, as many as it takes. */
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
    this.#terms.changed({ state: this.#state, reason, deadline: this.#deadline })
  }
}
