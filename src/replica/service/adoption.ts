import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import type { LinkId, ReplicaId } from '../../base/ids.ts'
import { TIMES } from '../../base/limits.ts'
import type { Zxid } from '../../base/zxid.ts'
import { claimedBy } from '../../storage/names.ts'
import type { Recovered, TxnLog } from '../../storage/txn-log.ts'
import { aboutOf } from '../../transport/hello.ts'
import type { Hello } from '../../transport/peer-link.ts'
import { configOf, configZxid, lastZxid } from '../../zab/history.ts'
import { isVoter, votersOf } from '../../zab/membership.ts'
import type { Peer } from '../../zab/peer.ts'
import { hasQuorum, quorumConfig } from '../../zab/quorum.ts'
import type { ReplicaListener, StateChange } from '../api.ts'
import { localLink } from '../links/local-link.ts'
import type { Replica } from '../replica.ts'
import { silentWorkers } from './silent-tabs.ts'

/** The log of a dead tab's replica, which this worker has taken over. */
export interface AdoptedLog {
  readonly log: TxnLog
  readonly recovered: Recovered
  /** Closes the log, then releases the Web Lock that guards the replica's id. */
  release(): Promise<void>
}

export interface AdoptionParts {
  /** The greeting by which the page's own replica identifies itself on links. */
  readonly hello: Hello
  /** The replica of this worker's own page. */
  readonly main: Replica
  /** See `StartOptions.continuesWait`. */
  readonly continuesWait?: boolean | undefined
  readonly locks: Pick<LockManager, 'query'>
  now(): number
  /**
   * Acquires the right to run the replicas of dead tabs, which only one tab per browser has at a
   * time. Resolves with null if another tab has that right.
   */
  acquireRight(): Promise<{ release(): void } | null>
  /**
   * Locks and opens a replica's log. Resolves with null if the log is not in this browser, or if a
   * worker holds its lock: a frozen tab is not dead. `signal` aborts when the caller stops waiting.
   */
  claim(replica: ReplicaId, signal: AbortSignal): Promise<AdoptedLog | null>
  /** All replicas of the ensemble that have a log in this browser. */
  storedReplicas(): Promise<readonly ReplicaId[]>
  /**
   * The voters of the newest configuration in a free log of this browser, if that is newer than the
   * zxid `after`. Resolves with null if the logs cannot be examined now.
   */
  newerVoters(after: Zxid): Promise<readonly ReplicaId[] | null>
  /**
   * True if no other tab of this browser runs a replica of the ensemble, or is about to. False if
   * that is unknown.
   */
  isAlone(): Promise<boolean>
  /** Creates a replica on an adopted log. */
  make(adoptedLog: AdoptedLog, listener: ReplicaListener): Replica
  /** Called when an adopted replica keeps the lead, and so needs the task dispatcher. */
  leading(replica: Replica): void
  /** Called when an adopted replica has stopped leading, or has ended. */
  notLeading(replica: Replica): void
  /** Ends the page's own replica, so that its next worker opens the best free log. */
  restart(): void
  /** Reports why a vote cannot be adopted. */
  notice(message: string): void
}

interface Adopted {
  readonly replica: Replica
  readonly hello: Hello
  /**
   * The replicas that this one has a link to. A link between two adopted replicas is listed only at
   * the one that was adopted later.
   */
  readonly linked: Set<ReplicaId>
  /** When its vote stopped being needed, in milliseconds. Null while the vote is needed. */
  unneededSince: number | null
  /** When it gets the dispatcher, in milliseconds. Null if it does not lead, or has it already. */
  dispatchesAt: number | null
}

/**
 * The first id for links within this worker. Links to other workers count from 1, so the ids never
 * collide.
 */
const FIRST_LINK_ID = 2 ** 40
/** An adopted replica is closed this many milliseconds after it has stopped being a voter. */
const UNNEEDED_MS = 1000
/**
 * If a page still cannot serve requests this many milliseconds after adopting, it releases its
 * adopted replicas. The reason is that adopted replicas have links only within this worker: their
 * votes may be useless here, but complete a quorum in another page of this browser. After any
 * release, it adopts none for at most the same time. Up to 7 s are added to both times, depending
 * on the replica's id, so that the pages take turns.
 */
const UNSERVED_MS = 10_000
/**
 * An unreadable log is retried after this many milliseconds. The disk may only have been busy, but
 * if the log is damaged, every attempt wastes a full read.
 */
const UNREADABLE_MS = 5000
/**
 * How long storage may take to answer, in milliseconds. The time doubles whenever it expires, so
 * that a long log on a slow disk is eventually read.
 */
const STORAGE_MS = 15_000
/**
 * An adopted leader normally hands over within this many milliseconds. It gets no dispatcher before
 * that, because the dispatcher's writes would delay the handover.
 */
const HANDOVER_MS = 1000
/**
 * A silent tab is reported after this many milliseconds without a leader. That is after the core's
 * general notice, so that an application which shows the latest notice shows this one.
 */
const REPORT_AFTER_MS = 6000
/** Replaces that time once a takeover is known to be impossible. It leaves time for an adoption. */
const REPORT_BLOCKED_AFTER_MS = 2 * TIMES.adoptAfter
/**
 * A wait that the page's previous worker began counts as this many milliseconds, however long it
 * was. So the new worker adopts the freed logs immediately, but has time to hear the running tabs
 * before it reports a silent one.
 */
const EARLIER_WAIT_MS = 3000
/**
 * A longer gap between two calls of `look` is a stop of this page, in milliseconds. The calls are
 * normally a second apart.
 */
const STOP_MS = 2 * TIMES.clockGap
const SILENT_TAB = 'This page waits for another tab of this browser, which may be frozen: show that tab, or close it.'

/** Returns the replica whose log has the newest configuration. */
const newestOf = (peers: readonly Readonly<Peer>[]): Readonly<Peer> =>
  peers.reduce((a, b) => (configZxid(b.history) > configZxid(a.history) ? b : a))

/**
 * Runs ("adopts") the replicas of dead tabs. If a browser died with all its voters, and one tab is
 * reopened, that tab alone has no quorum. So it also runs the other voters from their own logs,
 * until the leader has removed them from the configuration.
 *
 * This is safe: claiming a replica needs its Web Lock, so the worker that held it is dead, and the
 * replica continues from its own log. To the ensemble it is the same replica after a restart. An
 * adopted replica serves no page, and hands over leadership if it is elected.
 */
export class Adoption {
  readonly #parts: AdoptionParts
  readonly #adopted = new Map<ReplicaId, Adopted>()
  /** Logs that could not be read, and when to try them again. */
  readonly #unreadable = new Map<ReplicaId, number>()
  /**
   * The state of the page's own replica. `serving` is true while it can serve requests,
   * `electorate` lists all replicas that may be needed to elect a leader, and `joint` is true
   * during a reconfiguration.
   */
  #state: Pick<StateChange, 'serving' | 'electorate' | 'joint'> | null = null
  /** Since when the page's own replica cannot serve requests, or null while it can. */
  #unservedSince: number | null
  /** When this worker was last seen to run, and when its latest stop ended. */
  #ranAt: number
  #wokeAt = Number.NEGATIVE_INFINITY
  /** Null until a silent tab is reported in this wait. */
  #reported: { readonly isAfterGeneral: boolean } | null = null
  /** What `newerVoters` has found in this wait, and which logs had owners then. */
  #surveyed: { readonly owned: string; readonly voters: readonly ReplicaId[] } | null = null
  /** The latest call of `newerVoters`. */
  #survey: Promise<readonly ReplicaId[] | null> = Promise.resolve(null)
  #adoptedAt = 0
  /** This page adopts nothing until this time, as long as it is linked to one of `#successors`. */
  #pausedUntil = 0
  /** The pages for which this one has last released its adopted replicas. */
  #successors: readonly ReplicaId[] = []
  #nextLinkId = FIRST_LINK_ID
  /** Held while this tab runs adopted replicas (see `acquireRight`). */
  #right: { release(): void } | null = null
  #storageTimeout = STORAGE_MS
  /** The storage call that `look` is waiting for. */
  #pending: { deadline: number; expire(): void } | null = null
  #busy = false
  #closed = false

  constructor(parts: AdoptionParts) {
    this.#parts = parts
    this.#ranAt = parts.now()
    this.#unservedSince = parts.now() - (parts.continuesWait ? EARLIER_WAIT_MS : 0)
  }

  /** Must be called whenever the state of the page's own replica changes. */
  changed(state: Pick<StateChange, 'serving' | 'electorate' | 'joint'>): void {
    this.#state = state
    this.#unservedSince = state.serving ? null : (this.#unservedSince ?? this.#parts.now())
    if (!state.serving) return
    this.#surveyed = null
    this.#reported = null
  }

  /**
   * Adopts, links and ends replicas as needed. Must be called regularly. Rejects with
   * `UpdateNeeded` if a newer release has written a dead tab's log.
   */
  async look(): Promise<void> {
    const now = this.#noteRunning()
    if (this.#pending !== null && now >= this.#pending.deadline) this.#pending.expire()
    // The replicas that are already adopted must not wait for a slow claim of another one.
    if (!this.#closed) this.#linkAll()
    this.#startDispatcher(now)
    this.#reportSilentTab(now, REPORT_AFTER_MS).catch(swallow())
    if (this.#busy || this.#closed || this.#state === null) return
    this.#busy = true
    try {
      const isPaused = now < this.#pausedUntil && this.#successors.some((id) => this.#parts.main.peer.links.has(id))
      if (this.#unservedSince !== null && !isPaused) {
        const unserved = now - this.#unservedSince
        const hasWaited = unserved >= this.#waitingTime()
        if (hasWaited || (unserved >= TIMES.adoptAloneAfter && (await this.#areOthersDead())))
          await this.#adoptVoters({ readsOtherLogs: hasWaited })
      }
      this.#linkAll()
      await this.#endUnneeded(now)
      await this.#giveBack(now)
    } finally {
      this.#busy = false
      this.#releaseRight()
    }
  }

  /** Reports a silent voter early. Must be called regularly while a log blocks a takeover. */
  reportBlocked(): void {
    this.#reportSilentTab(this.#noteRunning(), REPORT_BLOCKED_AFTER_MS).catch(swallow())
  }

  /** Resolves when this worker has read the free logs, if it is reading them. Never rejects. */
  async untilSurveyed(): Promise<void> {
    await this.#survey.catch(swallow())
  }

  async close(): Promise<void> {
    this.#closed = true
    for (const { replica } of [...this.#adopted.values()]) await replica.close()
    this.#releaseRight()
  }

  /**
   * Returns the time, and notices a stop of this page. Neither storage nor another tab could answer
   * during a stop, so they are not blamed for that time.
   */
  #noteRunning(): number {
    const now = this.#parts.now()
    const gap = now - this.#ranAt
    this.#ranAt = now
    if (gap <= STOP_MS) return now
    this.#wokeAt = now
    if (this.#pending !== null) this.#pending.deadline += gap
    return now
  }

  /**
   * Reports that a silent tab has a vote, or that storage does not answer. A tab that was stopped
   * inside a transaction blocks its log. The report is repeated only if the core's general notice
   * has followed it.
   */
  async #reportSilentTab(now: number, after: number): Promise<void> {
    const { hello, main, locks } = this.#parts
    const since = this.#unservedSince
    if (since === null || now - Math.max(since, this.#wokeAt) < after || this.#reported?.isAfterGeneral) return
    const isBlocked = this.#pending !== null && this.#pending.deadline - now < this.#storageTimeout - TIMES.adoptAfter
    const { held = [] } = await locks.query()
    const electorate = this.#state?.electorate ?? []
    const hasVote = silentWorkers(held, hello.ensemble, main.peer).some(([, replicas]) =>
      replicas.some((id) => electorate.length === 0 || electorate.includes(id)),
    )
    if (since !== this.#unservedSince || main.peer.role.kind !== 'looking' || !(hasVote || isBlocked)) return
    const isAfterGeneral = main.peer.noQuorumReported
    if (this.#reported?.isAfterGeneral === isAfterGeneral) return
    this.#reported = { isAfterGeneral }
    this.#parts.notice(SILENT_TAB)
  }

  /**
   * Returns how long the page's own replica must be unable to serve before this page adopts others,
   * in milliseconds. A page without a vote waits twice as long if it is linked to a voter. The
   * voter's page should adopt first, because its own vote counts towards the quorum too, and other
   * members have links to it.
   */
  #waitingTime(): number {
    const { hello, main } = this.#parts
    const electorate = this.#state?.electorate ?? []
    const { links } = main.peer
    // If the voters are not known, any linked member may be a voter.
    const isAfterVoters =
      electorate.length === 0
        ? links.size > 0
        : !electorate.includes(hello.replica) && electorate.some((id) => links.has(id))
    return isAfterVoters ? 2 * TIMES.adoptAfter : TIMES.adoptAfter
  }

  /**
   * True if all voters belong to this browser and all other tabs are dead. Then there is no member
   * to wait for.
   */
  async #areOthersDead(): Promise<boolean> {
    const { main, storedReplicas, isAlone } = this.#parts
    const electorate = this.#state?.electorate ?? []
    if (electorate.length === 0 || main.peer.links.size > 0 || !(await isAlone())) return false
    const stored = await this.#inTime(storedReplicas)
    return electorate.every((id) => stored.includes(id))
  }

  #releaseRight(): void {
    if (this.#adopted.size > 0 || this.#busy) return
    this.#right?.release()
    this.#right = null
  }

  /**
   * The page's own log may be too old to name the voters: their tabs may still have run when this
   * one chose it. So the adopted logs are asked too, and with `readsOtherLogs` all free ones.
   */
  async #adoptVoters({ readsOtherLogs }: { readonly readsOtherLogs: boolean }): Promise<void> {
    this.#right ??= await this.#parts.acquireRight()
    if (this.#right === null) return
    const electorate = this.#state?.electorate ?? []
    // A tab with an empty log does not know the voters. The logs of the dead tabs do, so all of
    // them are adopted.
    if (electorate.length === 0) return this.#adoptAll(await this.#inTime(this.#parts.storedReplicas))
    const known = this.#adopted.size
    await this.#adoptAll([...electorate, ...this.#adopted.keys()])
    if (readsOtherLogs && this.#adopted.size === known) await this.#adoptAll(await this.#votersInFreeLogs())
  }

  /** Reads the free logs, unless the same ones were free the last time. */
  async #votersInFreeLogs(): Promise<readonly ReplicaId[]> {
    const { main, locks, newerVoters } = this.#parts
    const { held = [] } = await locks.query()
    const owned = held
      .flatMap(({ name = '' }) => claimedBy(name)?.replica ?? [])
      .sort()
      .join()
    if (this.#surveyed?.owned === owned) return this.#surveyed.voters
    this.#survey = this.#inTime(() => newerVoters(configZxid(main.peer.history)))
    const voters = await this.#survey
    if (voters !== null) this.#surveyed = { owned, voters }
    return voters ?? []
  }

  /** Adopts these replicas, and the voters that their logs name, as far as they are free. */
  async #adoptAll(ids: readonly ReplicaId[]): Promise<void> {
    const wanted = new Set(ids)
    for (const id of wanted) {
      await this.#adoptIfFree(id)
      const one = this.#adopted.get(id)
      if (one) for (const voter of votersOf(configOf(one.replica.peer.history))) wanted.add(voter)
    }
  }

  async #adoptIfFree(id: ReplicaId): Promise<void> {
    const { hello, main } = this.#parts
    if (this.#closed || id === hello.replica || this.#adopted.has(id)) return
    // A link within this browser does not prove that its tab is alive, because a BroadcastChannel
    // reports no crash. The replica's lock decides.
    const link = main.peer.links.get(id)
    if (link !== undefined && link.about.browser !== hello.browser) return
    if (this.#parts.now() < (this.#unreadable.get(id) ?? 0)) return
    // If one replica cannot be claimed, the others still can.
    const adoptedLog = await this.#claim(id).catch((error: unknown) => this.#noteFailure(id, error))
    if (!adoptedLog) return
    if (this.#closed) return adoptedLog.release()
    try {
      this.#adopt(id, adoptedLog)
    } catch (error) {
      await adoptedLog.release()
      this.#noteFailure(id, error)
    }
  }

  #claim(id: ReplicaId): Promise<AdoptedLog | null> {
    return this.#inTime(async (signal) => {
      const adoptedLog = await this.#parts.claim(id, signal)
      if (signal.aborted) await adoptedLog?.release()
      return adoptedLog
    })
  }

  /** Runs a storage call. If that takes too long, this aborts its signal and rejects. */
  #inTime<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const timeout = new AbortController()
    return new Promise<T>((resolve, reject) => {
      const expire = (): void => {
        const message = `This browser's storage has not answered for ${this.#storageTimeout / 1000} s.`
        if (this.#unservedSince !== null) this.#parts.notice(`${message} ${SILENT_TAB}`)
        this.#storageTimeout *= 2
        timeout.abort(new KeeperError('Timeout', message))
        reject(timeout.signal.reason)
      }
      this.#pending = { deadline: this.#noteRunning() + this.#storageTimeout, expire }
      call(timeout.signal).then(resolve, reject)
    }).finally(() => {
      this.#pending = null
    })
  }

  #startDispatcher(now: number): void {
    for (const one of this.#adopted.values()) {
      if (one.dispatchesAt === null || now < one.dispatchesAt) continue
      one.dispatchesAt = null
      this.#parts.leading(one.replica)
    }
  }

  /** Schedules the next attempt to read a log, or rethrows `UpdateNeeded`, which no retry cures. */
  #noteFailure(id: ReplicaId, error: unknown): null {
    if (hasCode(error, 'UpdateNeeded')) throw error
    this.#unreadable.set(id, this.#parts.now() + UNREADABLE_MS)
    return null
  }

  #adopt(id: ReplicaId, source: AdoptedLog): void {
    const replica = this.#parts.make(source, {
      changed: () => undefined,
      leading: () => {
        adopted.dispatchesAt = this.#parts.now() + HANDOVER_MS
      },
      notLeading: () => {
        adopted.dispatchesAt = null
        this.#parts.notLeading(replica)
      },
      notice: () => undefined,
      ended: () => {
        this.#adopted.delete(id)
        this.#parts.notLeading(replica)
        source.release().catch(swallow())
      },
    })
    this.#adoptedAt = this.#parts.now()
    const { incarnation } = source.recovered
    const hello = { ...this.#parts.hello, replica: id, incarnation, adopted: true }
    const adopted: Adopted = {
      replica,
      hello,
      linked: new Set(),
      unneededSince: null,
      dispatchesAt: null,
    }
    this.#adopted.set(id, adopted)
    replica.start()
  }

  /**
   * Links the adopted replicas to the page's own replica and to each other. With five voters, a
   * replica that is linked to only one other voter would have no quorum.
   */
  #linkAll(): void {
    const { hello, main } = this.#parts
    const others: Pick<Adopted, 'hello' | 'replica'>[] = [{ hello, replica: main }]
    for (const one of this.#adopted.values()) {
      for (const other of others) if (!one.linked.has(other.hello.replica)) this.#link(one, other)
      others.push(one)
    }
  }

  #link(one: Adopted, other: Pick<Adopted, 'hello' | 'replica'>): void {
    const id = other.hello.replica
    one.linked.add(id)
    const [mine, theirs] = localLink(
      { id, about: aboutOf(other.hello) },
      { id: one.hello.replica, about: aboutOf(one.hello) },
      [this.#nextLinkId++ as LinkId, this.#nextLinkId++ as LinkId],
    )
    other.replica.linkOpened(mine)
    one.replica.linkOpened(theirs)
    const closed = theirs.onclose
    theirs.onclose = (reason, bad) => {
      one.linked.delete(id)
      closed?.(reason, bad)
    }
  }

  /** Ends the adopted replicas that are no longer voters, once requests are served without them. */
  async #endUnneeded(now: number): Promise<void> {
    const state = this.#state
    for (const [id, one] of [...this.#adopted]) {
      const isUnneeded = state?.serving === true && !state.joint && !state.electorate.includes(id)
      one.unneededSince = isUnneeded ? (one.unneededSince ?? now) : null
      if (one.unneededSince !== null && now - one.unneededSince >= UNNEEDED_MS) await one.replica.close()
    }
  }

  /**
   * Releases the adopted replicas for other pages of this browser: immediately if one of those is
   * better placed, and otherwise when they have not led to a quorum for a long time. A page that is
   * linked only to other devices restarts instead, to open the best log as its own replica, which
   * they can reach.
   */
  async #giveBack(now: number): Promise<void> {
    const { hello, main } = this.#parts
    const waitingTime = UNSERVED_MS + (hello.replica % 8) * 1000
    if (this.#adopted.size === 0 || this.#unservedSince === null) return
    const hasWaited = now - Math.max(this.#adoptedAt, this.#unservedSince) >= waitingTime
    const pages = [...main.peer.links].filter(([, { about }]) => about.adopted !== true)
    const siblings = pages.filter(([, { about }]) => about.browser === hello.browser).map(([id]) => id)
    const successors = hasWaited ? siblings : siblings.filter((id) => this.#isBetterPlaced(id))
    if (successors.length === 0) {
      if (hasWaited && pages.length > 0 && this.#hasBetterLog()) this.#parts.restart()
      return
    }
    this.#pausedUntil = this.#parts.now() + waitingTime
    this.#successors = successors
    for (const { replica } of [...this.#adopted.values()]) await replica.close()
  }

  /**
   * True if the adopted replicas are no quorum, and that page can add its vote to them, while this
   * page has none. This page's own log may have been too old to show that before it adopted them.
   */
  #isBetterPlaced(page: ReplicaId): boolean {
    const config = quorumConfig(newestOf(this.#peers()))
    if (config === null || isVoter(config, this.#parts.hello.replica)) return false
    return isVoter(config, page) && !hasQuorum(config, (id) => this.#adopted.has(id))
  }

  /** The cores of the page's own replica and of the adopted ones. */
  #peers(): readonly Readonly<Peer>[] {
    return [this.#parts.main.peer, ...[...this.#adopted.values()].map(({ replica }) => replica.peer)]
  }

  /**
   * True if a new worker would prefer an adopted log: a voter's to an observer's, else a longer
   * one.
   */
  #hasBetterLog(): boolean {
    const own = this.#parts.main.peer
    const peers = this.#peers()
    const newest = newestOf(peers)
    const votes = ({ options, demoted }: typeof own): number =>
      Number(!demoted && isVoter(configOf(newest.history), options.id))
    return peers.some(
      (one) =>
        (votes(one) - votes(own) ||
          one.currentEpoch - own.currentEpoch ||
          lastZxid(one.history) - lastZxid(own.history)) > 0,
    )
  }
}
