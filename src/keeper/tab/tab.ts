import { PAGEHIDE_HOLD_MS, WORKER_EXIT_MS } from '../../base/closing-timeouts.ts'
import { KeeperError } from '../../base/errors.ts'
import { type EnsembleId, type ReplicaId, type SessionId, sessionToHex } from '../../base/ids.ts'
import type { FramePipe } from '../../client/frame-pipe.ts'
import type { AskOffline } from '../../client/offline-reads.ts'
import { portPipe } from '../../client/port-pipe.ts'
import type { FileKeeper } from '../../files/api.ts'
import { Member } from '../../member/member.ts'
import type { PageVote } from '../../member/server-log/page-vote.ts'
import { hasWebRtc, type OpenConnection } from '../../mesh/connection.ts'
import type { Started, WorkerEvent } from '../../replica/service/service-api.ts'
import type { SetAsideCopies } from '../admin/set-aside.ts'
import type { Inspection, KeeperEvents } from '../api.ts'
import type { Backend, RelayPort } from '../backend.ts'
import type { ThinClientServer } from '../clients/thin-client-server.ts'
import type { Invitation } from '../joining/invitation-text.ts'
import { lazyWebRtc } from '../joining/lazy-webrtc.ts'
import type { PageSignaling } from '../joining/page-signaling.ts'
import { backgroundChunk, clientFilesChunk } from '../lazy.ts'
import type { CheckedOptions } from '../options.ts'
import { pageClock } from '../page/clock.ts'
import { watchVisibility } from '../page/lifecycle.ts'
import { HeldSession } from './held-session.ts'
import { LastState } from './last-state.ts'
import { watchLock } from './page-locks.ts'
import { forgetSessions } from './session-marks.ts'
import { noticeCode, type WorkerHost } from './worker-host.ts'

export interface TabListener {
  ensemble(change: KeeperEvents['ensemble']): void
  notice(notice: KeeperEvents['notice']): void
  progress(progress: KeeperEvents['progress']): void
}

/** After how many milliseconds a page asks again whether its replica serves. */
const RETRY_MS = 1000

/** One page's part in its ensemble: its worker, its membership, and the lock of its session. */
export class Tab implements Backend {
  readonly id: string
  readonly keptByHost = true
  readonly clock = pageClock
  /**
   * Called before the tab ends because its page is left, where the page may be shown again.
   * `endsSession`: another page of this browser is there, and ends this one's session.
   */
  onleave: ((endsSession: boolean) => void) | null = null
  /**
   * Called before the tab ends because its replica must start again: the browser has closed its
   * database, or its log was replaced. If this is null, the end is reported like any failure.
   */
  onrestart: ((why: KeeperError) => void) | null = null
  /**
   * Resolves when the tab has ended in one of these ways and another worker may have its replica.
   */
  left: Promise<void> | null = null
  readonly #host: WorkerHost
  readonly started: Started
  readonly #options: CheckedOptions
  readonly #signaling: PageSignaling
  readonly #listener: TabListener
  readonly #member: Member
  readonly #vote: PageVote | undefined
  /** Aborts when the tab has ended. */
  readonly #over = new AbortController()
  /** Connections of this page's client. */
  readonly #pipes = new Set<FramePipe>()
  readonly #state = new LastState()
  /** Null until the replica serves clients and the code for other pages' clients is here. */
  #thinClients: ThinClientServer | null = null
  #loadsThinClients = false
  /** Why it has ended. */
  #why: KeeperError | null = null
  #closing = false
  #hasSibling = false
  #session: HeldSession | null = null
  /** See `connectRelay`. */
  #ticked = (): void => undefined

  constructor(
    host: WorkerHost,
    started: Started,
    options: CheckedOptions,
    signaling: PageSignaling,
    listener: TabListener,
  ) {
    this.#host = host
    this.started = started
    this.#options = options
    this.#signaling = signaling
    this.#listener = listener
    this.id = String(started.replica)
    const { exchange, iceServers } = signaling
    this.#vote = signaling.vote?.(started, options, host.replica, listener.notice)
    const { nextRecord, setRecordsAside, lacksRecords, findKnownRecord, takeRecords } = host.replica
    const { snapshotBytes, beginSnapshot, nextSnapshotPiece } = host.replica
    this.#member = new Member({
      setup: signaling,
      identity: started,
      replica: host.replica,
      log: {
        ...{ nextRecord, setRecordsAside, lacksRecords, findKnownRecord, takeRecords },
        ...{ snapshotBytes, beginSnapshot, nextSnapshotPiece },
        vote: this.#vote?.vote,
      },
      exchange,
      iceServers,
      openConnection: hasWebRtc() ? this.#openConnection : null,
      notice: (code, message, peer, ends) => {
        if (code === 'NoQuorum' && this.#vote !== undefined) return this.#vote.noQuorum(message, peer)
        listener.notice({
          code,
          message,
          ...(peer === undefined ? {} : { peer }),
          ...(ends === undefined ? {} : { ends }),
        })
      },
    })
    host.onevent = (event) => this.#on(event)
    host.ondeath = (error) => {
      listener.notice({ code: noticeCode(error), message: error.message })
      this.#end(error)
    }
    watchLock(started.lock, this.#over.signal, () => {
      // A worker that closes releases it by itself.
      if (!this.#closing) host.vanished()
    })
    addEventListener('pagehide', this.#leave, { signal: this.#over.signal })
    watchVisibility((hidden) => void host.replica.pageHidden(hidden), this.#over.signal)
  }

  /** A replica that looks for no leader has found one, and is catching up. */
  get lateNotice(): Backend['lateNotice'] {
    const yet = `No session with the ensemble "${this.#options.ensemble}" yet: `
    if (this.#state.now?.role !== 'looking')
      return { code: 'Starting', message: `${yet}this page is taking up its data.` }
    const general = {
      code: 'NoQuorum',
      message: `${yet}${this.#signaling.failedStep?.(this.#member.mesh.status()) ?? 'too few of its voters are here to decide anything.'}`,
    } as const
    return this.#vote?.late(general) ?? general
  }

  /** Why it has ended, or null. */
  get failure(): KeeperError | null {
    return this.#why
  }

  /** Announces this replica: from here on other members know of it. */
  join(): Promise<void> {
    return this.#member.join()
  }

  /** A new connection of this page's client to its replica, once that serves. */
  readonly connect = async (): Promise<FramePipe> => {
    for (;;) {
      await this.#state.until((state) => state.serving, RETRY_MS).catch(() => undefined)
      if (this.#why !== null) throw new KeeperError('SessionExpired', this.#why.message, { cause: this.#why })
      const { port1, port2 } = new MessageChannel()
      const pipe = portPipe(port1)
      this.#pipes.add(pipe)
      try {
        await this.#host.replica.connectClient(port2, 'page')
        return pipe
      } catch (error) {
        this.#pipes.delete(pipe)
        pipe.close()
        if (!(error instanceof KeeperError && error.code === 'ConnectionLoss')) throw error
        // The last state was outdated, so this waits for the worker's next event. That comes sooner
        // than any timer of a hidden page.
        this.#state.correct({ serving: false })
      }
    }
  }

  readonly connectRelay = async (session: SessionId, ticked: () => void): Promise<RelayPort> => {
    const { port1: port, port2 } = new MessageChannel()
    await this.#host.replica.connectRelay(port2, sessionToHex(session))
    this.#ticked = ticked
    return { port: port as unknown as RelayPort['port'], signal: this.#over.signal }
  }

  get askOffline(): AskOffline {
    return this.#host.replica.answerOffline
  }

  get copies(): SetAsideCopies {
    return this.#host.replica
  }

  openFiles(): Promise<FileKeeper> {
    return this.#host.files()
  }

  /**
   * Holds the lock of this session (16 hexadecimal digits): when it is free, the other pages of
   * this browser end the session.
   */
  async holdSession(id: string): Promise<void> {
    const before = this.#session
    void this.#host.replica.holdsSession(id)
    const session = new HeldSession(this.started.ensemble, id)
    this.#session = session
    if (before !== null && before.id !== id) {
      before.replaced()
      void this.#host.replica.sessionEnded(before.id)
    }
    await Promise.all([session.held, this.#member.mesh.prepare({ kind: 'sessionEnded', session: id })])
    if (this.#why !== null) return session.release()
    session.note()
    forgetSessions(this.started.endedSessions)
    this.#member.mesh.tell({ kind: 'sessionOpened', session: id })
  }

  async inspect(): Promise<Inspection> {
    const { inspection } = await backgroundChunk()
    const state = await this.#host.replica.inspect()
    return inspection(this.#options.ensemble, this.started, state, this.#member.mesh.status(), this.#vote)
  }

  async reconfig(voters: readonly ReplicaId[]): Promise<void> {
    const { checkVoters } = await backgroundChunk()
    checkVoters(voters)
    await this.#host.replica.reconfig(voters)
  }

  async ensembleToFork(): Promise<EnsembleId> {
    const { noQuorum } = await backgroundChunk()
    await noQuorum(this.#options.ensemble, this.started, this.#state, () => this.#why)
    return this.started.ensemble
  }

  async invitation(role: 'member' | 'client'): Promise<Invitation> {
    if (role === 'member') this.#vote?.vote.expectOthers()
    return (await backgroundChunk()).invitationOf(this.#signaling, this.started.ensemble, role)
  }

  async stepDown(): Promise<void> {
    const { stepDown } = await backgroundChunk()
    await stepDown(this.#state, (leader) =>
      leader === this.started.replica
        ? this.#host.replica.stepDown('asked by its page')
        : this.#member.mesh.tell({ kind: 'stepDown', to: leader }),
    )
  }

  /** Hands over the lead if this replica has it, says goodbye, and ends. Idempotent. */
  async close(): Promise<void> {
    if (this.#why !== null) return
    await this.#closeReplica()
    this.#end(new KeeperError('Closed', 'The keeper was closed.'))
  }

  /** For a tab after `onrestart`, which still holds the lock: releases it. Idempotent. */
  releaseSession(): void {
    this.#session?.release()
  }

  /** Resolves when the worker has released its replica, or after WORKER_EXIT_MS. */
  async #closeReplica(): Promise<void> {
    this.#closing = true
    let late: ReturnType<typeof setTimeout> | undefined
    const timer = new Promise((resolve) => {
      late = setTimeout(resolve, WORKER_EXIT_MS)
    })
    await Promise.race([this.#host.replica.close().catch(() => undefined), timer])
    clearTimeout(late)
  }

  /**
   * The replica has ended without a goodbye, and all that it has acknowledged is on the disk. The
   * page continues its session with another worker, so it keeps the session's lock.
   */
  #restart(why: KeeperError): void {
    if (this.#why !== null) return
    if (this.onrestart === null || this.#closing) return this.#host.died(why)
    this.left = this.#closeReplica().then(() => this.#host.terminate())
    this.#quit(true)
    this.#member.close()
    this.onrestart?.(why)
    this.#finish(new KeeperError('Closed', why.message), true)
  }

  /**
   * The page is being left. The worker ends the session and gives up its vote; the connections stay
   * open until it has sent that. A page that is `persisted` is kept by the back/forward cache, and
   * may come back before its session is over.
   */
  readonly #leave = ({ persisted }: PageTransitionEvent): void => {
    const began = performance.now()
    this.#session?.saidGoodbye()
    const { sent, ended } = this.#host.leave(this.#session?.id ?? null, persisted)
    this.left = ended
    const returns = persisted && this.onleave !== null
    this.#quit(returns)
    if (!persisted) {
      // This document and its worker end now. Code that gets an event of it can only report errors
      // that nothing can handle any more.
      for (const pipe of this.#pipes) pipe.onclose = null
      // The browser ends the worker and its connections soon after this function has returned. A
      // page that is being left cannot wait in any other way.
      if (this.#givesVoteAway()) while (performance.now() - began < PAGEHIDE_HOLD_MS);
      return
    }
    // Browsers do not cache a page that has connections. `freeze` is the last chance to close them.
    void sent.then(() => this.#member.close())
    document.addEventListener('freeze', () => this.#member.close(), { once: true })
    if (returns) this.onleave?.(this.#hasSibling)
    this.#finish(new KeeperError('Closed', 'The page was left.'))
  }

  /**
   * Does a member in another browser need the vote of this one? If the page relays its channels,
   * the worker cannot send anything now.
   */
  #givesVoteAway(): boolean {
    const heir = this.#state.now?.heirElsewhere ?? null
    return heir !== null && this.#member.mesh.status().transferred.get(heir) === true
  }

  /** Ends the tab immediately, because it was closed or its worker is gone. */
  #end(why: KeeperError): void {
    if (this.#why !== null) return
    this.#quit()
    this.#member.close()
    this.#host.terminate()
    this.#finish(why)
  }

  /**
   * Notifies other members that this page is gone. `returns`: the page may be shown again, and
   * continues with its session then.
   */
  #quit(returns = false): void {
    if (this.#session !== null && !returns) this.#member.mesh.tell({ kind: 'sessionEnded', session: this.#session.id })
    this.#thinClients?.close()
    this.#member.leave()
    this.#over.abort()
  }

  /**
   * Releases the session's lock, unless the page keeps it, and ends all that waits for this tab.
   */
  #finish(why: KeeperError, keepsSession = false): void {
    this.#why = why
    if (!keepsSession) this.#session?.release()
    for (const pipe of this.#pipes) {
      pipe.onclose?.(why.message)
      pipe.close()
    }
    this.#pipes.clear()
    this.#state.end(why)
  }

  #on(event: WorkerEvent): void {
    this.#member.handle(event)
    switch (event.kind) {
      case 'tick':
        this.#hasSibling = event.hasSibling === true
        if (event.hasOther) this.#vote?.vote.expectOthers()
        this.#thinClients?.ticked()
        this.#ticked()
        return this.#checkSecret()
      case 'changed': {
        const { role, leader, voters, epoch } = event.state
        this.#state.changed(event.state)
        this.#thinClients?.changed(event.state)
        if (event.state.serving) void this.#serveThinClients()
        return this.#listener.ensemble({ role, leader, voters, epoch: epoch.current })
      }
      case 'progress':
        return this.#listener.progress({ what: 'snapshot', from: 'member', ...event.snapshot })
      case 'logReplaced':
        return this.#restart(new KeeperError('Closed', 'its log was replaced by the server log'))
      case 'ended': {
        if (event.error === null || this.#why !== null) return
        const why = new KeeperError(event.error.code, event.error.message, { path: event.error.path })
        return event.databaseClosed === true ? this.#restart(why) : this.#host.died(why)
      }
      default:
        // The member handles all others.
        return
    }
  }

  get #openConnection(): OpenConnection {
    return lazyWebRtc(this.#options.iceTransportPolicy === 'relay')
  }

  /** Thin clients ask until a member answers, so they can wait until this code is here. */
  async #serveThinClients(): Promise<void> {
    if (this.#thinClients !== null || this.#loadsThinClients) return
    this.#loadsThinClients = true
    try {
      const { ThinClientServer } = await backgroundChunk()
      if (this.#over.signal.aborted) return
      const { clients, iceServers } = this.#signaling
      const parts = { ...clients, iceServers, openConnection: this.#openConnection }
      this.#thinClients = new ThinClientServer(this.#host, this.started, parts, clientFilesChunk)
      if (this.#state.now !== null) this.#thinClients.changed(this.#state.now)
      await this.#thinClients.join()
    } catch {
      // Other members serve them. This one tries again when its state changes.
      this.#thinClients?.close()
      this.#thinClients = null
    } finally {
      this.#loadsThinClients = false
    }
  }

  /**
   * Ends the tab of a page without data if only members with another secret have answered: this
   * page has the wrong one. The secret of an invitation is right in any case.
   */
  #checkSecret(): void {
    if (this.#options.join !== undefined || !this.started.empty) return
    const { wrongSecret } = this.#member
    if (wrongSecret !== null) this.#host.died(wrongSecret)
  }
}
