import { backoff } from '../../base/backoff.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import { isWitness } from '../../base/witness-id.ts'
import type { StateChange } from '../../replica/api.ts'
import type { ServerLogRecord } from '../../replica/server-log/records.ts'
import type { SecretKeys } from '../../signaling/secret-keys.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import type { VotingReplica } from './server-vote.ts'

/** The replica's side; see ReplicaService. */
export interface RecordedReplica {
  nextRecord(end: string | null, fromSnapshot: boolean): Promise<ServerLogRecord | null>
  setRecordsAside(records: readonly ServerLogRecord[]): Promise<unknown>
  lacksRecords(end: string): Promise<boolean>
  takeRecords(records: readonly ServerLogRecord[]): Promise<boolean>
  /** Left out where the replica uses no vote of a server, as a gateway's does not. */
  readonly vote?: PageVoter | undefined
}

/** A replica that uses the vote at a server, as a page's does. */
export interface PageVoter extends VotingReplica {
  /** The random id of the page's browser. */
  readonly browser: string
  /** May the vote leave this browser for a server? Only if a second device is expected. */
  mayMove(): boolean
  /** A page of another browser has been at the server. */
  expectOthers(): void
  /** The only vote was at a server, and none has it any more. */
  lost(): void
  /**
   * A server takes nothing more: a limit is reached (`full`), or its disk fails. Null: it takes
   * what comes.
   */
  refused(why: 'full' | 'failed' | null): void
}

export interface LogReplicatorParts {
  readonly servers: Pick<SignalServers, 'keepers' | 'socket' | 'hurry' | 'status'>
  readonly key: SecretKeys
  readonly ensemble: EnsembleId
  readonly replica: RecordedReplica
  readonly now: () => number
  /** The code that is loaded when a server keeps logs. The simulator has a server of its own. */
  readonly code?: () => Promise<Pick<typeof import('./server-log-chunk.ts'), 'openLog' | 'readLog' | 'writeLog'>>
}

// All times are in milliseconds.

/** A replica that has found no leader for this long asks the servers. */
const ASKS_MS = 2000
/**
 * If it has a link to another member, or one is being made, it takes what it lacks only after this
 * long: elections take less, and a replica that restarts would hold them up. But there is no
 * election without a server that has the vote, and the others may only seem to be there.
 */
const LEADERLESS_MS = 15_000
/** The pause before the next attempt with a server. It doubles each time, up to the second one. */
const PAUSE_MS = 1000
const PAUSE_MAX_MS = 120_000
/** The same while the replica waits for the vote at a server. */
const VOTE_PAUSE_MS = 250
const VOTE_PAUSE_MAX_MS = 4000
/** The backoff is reset once an attempt has lasted this long. */
const STABLE_MS = 60_000
/** The pause if there is no room even for a snapshot. */
const FULL_PAUSE_MS = 3_600_000
/** A server that has not answered for so long to a page that needs its vote is given up. */
const SILENCE_MS = 5000

/** What is going on with one server. */
interface Attempt {
  /** Null: it is over. */
  end: (() => void) | null
  failures: number
  again: number
  /** The log has reached a limit, so it must restart with a snapshot. */
  full: boolean
  /** Was the replica offered the server's vote? */
  offersVote: boolean
  /** The replica votes there. */
  votes: boolean
  /** The server has nothing of the vote that the ensemble needs. */
  lacksVote: boolean
  /** Since when the replica waits for the server's vote. */
  waitsSince: number | null
}

const newAttempt = (): Attempt => ({
  end: null,
  failures: 0,
  again: 0,
  full: false,
  offersVote: false,
  votes: false,
  lacksVote: false,
  waitsSince: null,
})

/**
 * Replicates the ensemble's log to the signaling servers that store logs, and catches up from them
 * while no other device is reachable. Each server has a log of its own. Once a second
 * device is expected, one of them has the ensemble's only vote, and the page that leads writes it
 * there. It has no timers: `ticked` drives it.
 */
export class LogReplicator {
  readonly #parts: LogReplicatorParts
  readonly #attempts = new Map<string, Attempt>()
  #does: 'writes' | 'reads' | 'nothing' = 'nothing'
  #since: number
  /** The voter of a server that has the vote, as far as the replica knows. */
  #voter: ReplicaId | null = null
  /** May it take the log of a server that has no vote? */
  #mayTake = false
  /**
   * True from an attempt's `runWitness` until its `endWitness`. No other attempt may run a witness
   * meanwhile, even if the first witness has ended by itself: the first attempt would get the
   * writes of the second witness, and store them at the wrong server.
   */
  #hasWitness = false

  constructor(parts: LogReplicatorParts) {
    this.#parts = parts
    this.#since = parts.now()
  }

  /** The replica has a new state. */
  changed({ role, serving, electorate }: Pick<StateChange, 'role' | 'serving' | 'electorate'>): void {
    const { ensemble, replica, servers, now } = this.#parts
    const does = role === 'leading' && serving ? 'writes' : role === 'looking' ? 'reads' : 'nothing'
    this.#voter = (replica.vote && electorate.find((id) => isWitness(ensemble, id))) ?? null
    servers.hurry = this.#voter !== null && does === 'reads'
    if (does === this.#does) return
    this.#does = does
    this.#since = now()
    this.#endAttempts()
  }

  /**
   * To be called several times a second. `isAlone`: the replica has no link to another member, and
   * none is being made.
   */
  ticked(isAlone: () => boolean): void {
    const now = this.#parts.now()
    const { keepers } = this.#parts.servers
    for (const { waitsSince, end } of this.#attempts.values())
      if (waitsSince !== null && now - waitsSince > SILENCE_MS) end?.()
    if (this.#does === 'nothing') return
    // If the vote is at a server, there is no election without it, and the server says whether
    // another page leads.
    if (this.#does === 'reads' && this.#voter === null && now - this.#since < ASKS_MS) return
    this.#mayTake = now - this.#since >= LEADERLESS_MS || isAlone()
    for (const [url, { end, votes }] of this.#attempts) if (!votes && !keepers.includes(url)) end?.()
    for (const url of keepers) {
      const attempt = this.#attempts.get(url) ?? newAttempt()
      const offersVote = this.#offersVote(url)
      // What it was begun for has changed: it begins again with the next tick.
      if (!attempt.votes && offersVote && !attempt.offersVote) attempt.end?.()
      if (attempt.end !== null || now < attempt.again) continue
      this.#attempts.set(url, attempt)
      attempt.offersVote = offersVote
      this.#begin(url, attempt)
    }
  }

  close(): void {
    this.#does = 'nothing'
    for (const { end } of this.#attempts.values()) end?.()
    this.#attempts.clear()
  }

  /**
   * May the leader use the vote of this server? The first one gets it, so that all pages choose the
   * same.
   */
  #offersVote(url: string): boolean {
    const { replica, servers } = this.#parts
    return this.#voter !== null || (replica.vote?.mayMove() === true && url === servers.keepers[0])
  }

  #begin(url: string, attempt: Attempt): void {
    const { now } = this.#parts
    const began = now()
    const over = new AbortController()
    const end = (): void => over.abort()
    attempt.end = end
    attempt.lacksVote = false
    void this.#attempt(url, attempt, over.signal)
      .then(
        () => null,
        ({ reason }: { readonly reason?: string }) => reason,
      )
      .then((reason) => {
        attempt.end = null
        const hurries = this.#voter !== null
        if (attempt.votes || now() - began > STABLE_MS) attempt.failures = 0
        attempt.votes = false
        attempt.waitsSince = null
        const [least, most] = hurries ? [VOTE_PAUSE_MS, VOTE_PAUSE_MAX_MS] : [PAUSE_MS, PAUSE_MAX_MS]
        const pause = backoff(least, attempt.failures++, most)
        const isFull = reason === 'full'
        // If it is full, a new snapshot may still have room.
        if (reason === 'failed' || (isFull && attempt.full)) this.#parts.replica.vote?.refused(reason)
        attempt.again = now() + (isFull && attempt.full ? FULL_PAUSE_MS : pause)
        attempt.full = isFull
      })
  }

  async #attempt(url: string, attempt: Attempt, over: AbortSignal): Promise<void> {
    const replica = this.#watched(attempt)
    const { openLog, readLog, writeLog } = await (this.#parts.code?.() ?? import('./server-log-chunk.ts'))
    // A connection that began while the network was away may hang for long after it is back.
    if (this.#voter !== null) attempt.waitsSince = this.#parts.now()
    const log = await openLog(this.#parts, url, over)
    attempt.waitsSince = null
    await (this.#does === 'writes'
      ? writeLog(log, replica, { fromSnapshot: attempt.full, offersVote: attempt.offersVote })
      : readLog(log, replica, this.#voter, this.#mayTake))
  }

  /** The replica, as `attempt` learns when it votes, and when it waits for the server. */
  #watched(attempt: Attempt): RecordedReplica {
    const { now, replica } = this.#parts
    const { vote } = replica
    if (vote === undefined) return replica
    /** The number of the last write that is in flight. */
    let last = 0
    let given = false
    const watched: PageVoter = {
      browser: vote.browser,
      mayMove: () => vote.mayMove(),
      expectOthers: () => vote.expectOthers(),
      lost: () => {
        attempt.lacksVote = true
        // Another server may have it, also one that is away.
        const { status, keepers } = this.#parts.servers
        const lacks = (url: string): boolean => !keepers.includes(url) || this.#attempts.get(url)?.lacksVote === true
        if (status.every(({ url, open }) => open && lacks(url))) vote.lost()
      },
      runWitness: async (end) => {
        if (this.#hasWitness) return false
        this.#hasWitness = true
        try {
          attempt.votes = await vote.runWitness(end)
          return attempt.votes
        } finally {
          this.#hasWitness = attempt.votes
        }
      },
      nextWrite: async (stored, room) => {
        const write = await vote.nextWrite(stored, room)
        last = write?.number ?? 0
        if (write !== null) attempt.waitsSince ??= now()
        return write
      },
      refused: (why) => vote.refused(why),
      witnessHeard: (asked, stored) => {
        attempt.waitsSince = stored === last ? null : now()
        if (stored !== undefined) vote.refused(null)
        return vote.witnessHeard(asked, stored)
      },
      endWitness: (reason) =>
        vote.endWitness(reason).finally(() => {
          this.#hasWitness = false
        }),
    }
    return {
      nextRecord: async (end, fromSnapshot) => {
        // The one before is stored.
        if (given) vote.refused(null)
        const record = await replica.nextRecord(end, fromSnapshot)
        given = record !== null
        return record
      },
      setRecordsAside: (records) => replica.setRecordsAside(records),
      lacksRecords: (end) => replica.lacksRecords(end),
      takeRecords: (records) => replica.takeRecords(records),
      vote: watched,
    }
  }

  /** A vote continues while the replica is elected with it, and ends by itself (see voteWith). */
  #endAttempts(): void {
    for (const [url, { end, votes }] of this.#attempts) {
      if (votes) continue
      end?.()
      this.#attempts.delete(url)
    }
  }
}
