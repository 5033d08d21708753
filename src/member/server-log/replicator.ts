import { backoff } from '../../base/backoff.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import { isWitness } from '../../base/witness-id.ts'
import type { StateChange } from '../../replica/api.ts'
import type { ServerLogReplica } from '../../replica/server-log/server-log-sync.ts'
import type { SecretKeys } from '../../signaling/secret-keys.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import type { UploadSlot } from './compactor.ts'
import type { LogActivity } from './log-channel.ts'
import type { VotingReplica } from './server-vote.ts'

/** The replica's side of the server log. */
export interface RecordedReplica extends ServerLogReplica {
  /** Left out where the replica uses no vote of a server, as a gateway's does not. */
  readonly vote?: PageVoter | undefined
}

/** The step at which a replica without a leader is with the signaling servers. */
export type Step =
  | { readonly name: 'unreachable' | 'connecting' | 'electing' | 'held' | 'full' | 'failed' | 'damaged' }
  /** The servers have nothing that helps. */
  | { readonly name: 'done' }
  | { readonly name: 'downloading'; readonly bytes: number; readonly total: number }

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
  /**
   * Called with each tick while the replica has no leader, and with null when it has one. `voter`:
   * the witness that the replica needs, if any.
   */
  reached(step: Step | null, now: number, voter?: ReplicaId | null): void
}

export interface LogReplicatorParts {
  readonly servers: Pick<SignalServers, 'keepers' | 'socket' | 'hurry' | 'status' | 'greeting' | 'roundTrip'> &
    Partial<Pick<SignalServers, 'metStore'>>
  readonly key: SecretKeys
  readonly ensemble: EnsembleId
  readonly replica: RecordedReplica
  readonly now: () => number
  /** The code that is loaded when a server keeps logs. The simulator passes its clock into it. */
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
/** The first and the longest pause before the next connection to a server. */
const PAUSES = [1000, 120_000] as const
/** The same while the replica needs the vote at a server. */
const VOTE_PAUSES = [250, 4000] as const
/** The backoff is reset once a connection has lasted this long. */
const STABLE_MS = 60_000
/** The pauses after outcomes that an immediate retry would only repeat, some at a high cost. */
const OBSTACLE_PAUSES: ReadonlyMap<string, number> = new Map([
  ['too large', 15_000],
  ['damaged', 15_000],
  ['sent in vain', 3_600_000],
])
/** The outcomes which show that not even a snapshot fits. */
const NO_ROOM: readonly (string | null)[] = ['too large', 'sent in vain']
/**
 * A server that has not answered for this long is given up, if the replica needs its vote, or
 * otherwise. Round trips come on top: a new connection takes four, with TCP, TLS and the upgrade.
 */
const VOTE_SILENCE_MS = 5000
const SILENCE_MS = 30_000
const SILENT_ROUND_TRIPS = 4

/**
 * The state of the connection to one server.
 *
 *     waiting → connecting → reading → voting → waiting
 *                          ↘ writing ↗
 *
 * Each of the others also leads back to `waiting` when the connection ends.
 */
type State =
  | { readonly name: 'waiting'; readonly until: number }
  | {
      readonly name: 'connecting' | 'reading' | 'writing' | 'voting'
      readonly activity: LogActivity
      readonly offersVote: boolean | 'ifRoom'
      readonly close: () => void
    }

interface Server {
  state: State
  /** The number of connections in a row that have ended early. */
  failures: number
  /**
   * Why the last connection ended: the reason of NotKept, `done`, `taken` if the replica has taken the
   * log over, or `lost` if the server lacks the vote that the ensemble needs. Null: there was none.
   */
  outcome: string | null
}

/**
 * Replicates the ensemble's log to the signaling servers that store logs, and catches up from them
 * while no other device is reachable. Each server has a log of its own. Once a second
 * device is expected, one of them has the ensemble's only vote, and the page that leads writes it
 * there. It has no timers: `ticked` drives it.
 */
export class LogReplicator {
  readonly #parts: LogReplicatorParts
  readonly #servers = new Map<string, Server>()
  /** Uploads outlive a change of the role, because a leader that loses its server looks again. */
  readonly #slots = new Map<string, UploadSlot>()
  #does: 'writes' | 'reads' | 'nothing' = 'nothing'
  #since: number
  /** The voter of a server that has the vote, as far as the replica knows. */
  #voter: ReplicaId | null = null
  /** May it take the log of a server that has no vote? */
  #mayTake = false
  /**
   * True from a connection's `runWitness` until its `endWitness`. No other one may run a witness
   * meanwhile, even if the first witness has ended by itself: the first connection would get the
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
    if (role === 'following') this.#slots.clear()
    if (serving) replica.vote?.reached(null, now())
    if (does === this.#does) return
    this.#does = does
    this.#since = now()
    for (const [url, { state }] of this.#servers) {
      // A vote continues while the replica is elected with it, and ends by itself (see voteWith).
      if (state.name === 'voting') continue
      if (state.name !== 'waiting') state.close()
      this.#servers.delete(url)
    }
  }

  /**
   * To be called several times a second. `isAlone`: the replica has no link to another member, and
   * none is being made.
   */
  ticked(isAlone: () => boolean): void {
    const { servers, replica } = this.#parts
    const now = this.#parts.now()
    const silence = (this.#voter === null ? SILENCE_MS : VOTE_SILENCE_MS) + SILENT_ROUND_TRIPS * servers.roundTrip
    for (const { state } of this.#servers.values())
      if (state.name !== 'waiting' && now - (state.activity.waitsSince ?? now) > silence) state.close()
    if (this.#does === 'nothing') return
    // If the vote is at a server, there is no election without it, and the server says whether
    // another page leads.
    if (this.#does === 'reads' && this.#voter === null && now - this.#since < ASKS_MS) return
    this.#mayTake = now - this.#since >= LEADERLESS_MS || isAlone()
    const { keepers } = servers
    for (const [url, { state }] of this.#servers) {
      if (state.name === 'waiting' || state.name === 'voting') continue
      // A leader that may have the vote now connects again, with a later tick.
      const mayVoteNow = this.#does === 'writes' && state.offersVote === false && this.#offersVote(url) !== false
      if (mayVoteNow || !keepers.includes(url)) state.close()
    }
    for (const url of keepers) {
      const server = this.#servers.get(url) ?? { state: { name: 'waiting', until: now }, failures: 0, outcome: null }
      this.#servers.set(url, server)
      if (server.state.name === 'waiting' && now >= server.state.until) void this.#connect(url, server)
    }
    if (this.#does === 'reads') replica.vote?.reached(this.#step(), now, this.#voter)
  }

  close(): void {
    this.#does = 'nothing'
    for (const { state } of this.#servers.values()) if (state.name !== 'waiting') state.close()
    this.#servers.clear()
    this.#slots.clear()
  }

  /**
   * May the leader use the vote of this server? The first one gets it, so that all pages choose the
   * same.
   */
  #offersVote(url: string): boolean | 'ifRoom' {
    const { replica, servers } = this.#parts
    return this.#voter !== null || (replica.vote?.mayMove() === true && url === servers.keepers[0] && 'ifRoom')
  }

  /** The step of the server that has come furthest. An obstacle counts until it is overcome. */
  #step(): Step {
    const { keepers, greeting } = this.#parts.servers
    const all = keepers.flatMap((url) => this.#servers.get(url) ?? [])
    const obstacle = (['damaged', 'failed', 'full'] as const).find((one) => all.some(({ outcome }) => outcome === one))
    if (obstacle !== undefined) return { name: obstacle }
    for (const { state } of all) {
      if (state.name === 'voting') return { name: 'electing' }
      if (state.name === 'reading' && state.activity.download !== null)
        return { name: 'downloading', ...state.activity.download }
    }
    const outcomes = all.map(({ outcome }) => outcome)
    if (outcomes.includes('held')) return { name: 'held' }
    const isFirst = outcomes.includes(null) || (all.length === 0 && greeting)
    if (isFirst || outcomes.includes('moved') || outcomes.includes('taken')) return { name: 'connecting' }
    return { name: outcomes.includes('done') || outcomes.includes('lost') ? 'done' : 'unreachable' }
  }

  /** Runs one connection, and decides when the next one begins. */
  async #connect(url: string, server: Server): Promise<void> {
    const { now, replica } = this.#parts
    const began = now()
    const over = new AbortController()
    const activity: LogActivity = { waitsSince: null, download: null }
    const offersVote = this.#offersVote(url)
    const enter = (name: Exclude<State['name'], 'waiting'>): void => {
      server.state = { name, activity, offersVote, close: () => over.abort() }
    }
    const slot = this.#slots.get(url) ?? { pending: null }
    this.#slots.set(url, slot)
    // After a refusal for lack of room, only a snapshot may still fit.
    const fromSnapshot = server.outcome === 'full' || NO_ROOM.includes(server.outcome)
    let outcome = 'done'
    const watched = this.#watched(enter, (conclusion) => {
      outcome = conclusion
      server.outcome = outcome
    })
    try {
      enter('connecting')
      const { openLog, readLog, writeLog } = await (this.#parts.code?.() ?? import('./server-log-chunk.ts'))
      const log = await openLog(this.#parts, url, over.signal, activity)
      enter(this.#does === 'writes' ? 'writing' : 'reading')
      if (this.#does === 'writes') await writeLog(log, watched, { fromSnapshot, offersVote, slot })
      else await readLog(log, watched, { needed: this.#voter, mayTake: this.#mayTake, slot })
    } catch (error) {
      outcome = (error as { readonly reason?: string }).reason ?? 'closed'
    }
    if (server.state.name === 'voting' || now() - began > STABLE_MS) server.failures = 0
    if (outcome === 'failed') replica.vote?.refused('failed')
    else if (NO_ROOM.includes(outcome)) replica.vote?.refused('full')
    const [least, most] = this.#voter === null ? PAUSES : VOTE_PAUSES
    const pause = OBSTACLE_PAUSES.get(outcome) ?? backoff(least, server.failures++, most)
    server.state = { name: 'waiting', until: now() + pause }
    server.outcome = outcome
  }

  /** The replica as one connection sees it. The callbacks report the connection's progress. */
  #watched(enter: (name: 'voting') => void, concluded: (outcome: 'lost' | 'taken') => void): RecordedReplica {
    const { replica, servers } = this.#parts
    const { vote } = replica
    if (vote === undefined) return replica
    let given = false
    const watched: PageVoter = {
      ...vote,
      lost: () => {
        concluded('lost')
        // Another server may have it, also one that is away.
        const lacks = (url: string): boolean =>
          !servers.keepers.includes(url) || this.#servers.get(url)?.outcome === 'lost'
        if (!servers.greeting && servers.status.every(({ url, open }) => open && lacks(url))) vote.lost()
      },
      runWitness: async (end, roundTrip) => {
        if (this.#hasWitness) return false
        this.#hasWitness = true
        let runs = false
        try {
          runs = await vote.runWitness(end, roundTrip)
          if (runs) enter('voting')
          return runs
        } finally {
          this.#hasWitness = runs
        }
      },
      witnessHeard: (asked, stored) => {
        if (stored !== undefined) vote.refused(null)
        return vote.witnessHeard(asked, stored)
      },
      endWitness: (reason) =>
        vote.endWitness(reason).finally(() => {
          this.#hasWitness = false
        }),
    }
    return {
      ...replica,
      nextRecord: async (end, fromSnapshot) => {
        // The record before this one is stored.
        if (given) vote.refused(null)
        const record = await replica.nextRecord(end, fromSnapshot)
        given = record !== null
        return record
      },
      takeRecords: async (records) => {
        const taken = await replica.takeRecords(records)
        if (taken === true) concluded('taken')
        return taken
      },
      vote: watched,
    }
  }
}
