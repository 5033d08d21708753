import type { EnsembleId, LinkId, ReplicaId } from '../../base/ids.ts'
import { TIMES } from '../../base/limits.ts'
import { witnessId } from '../../base/witness-id.ts'
import type { Zxid } from '../../base/zxid.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import type { PeerLink } from '../../transport/peer-link.ts'
import { wouldWinWith } from '../../zab/election.ts'
import { configEntryAt, configOf, configZxid, entriesBetween } from '../../zab/history.ts'
import { HIGHEST_FORMAT } from '../../zab/membership.ts'
import type { Peer } from '../../zab/peer.ts'
import { witnessOf } from '../../zab/witness.ts'
import type { Platform } from '../api.ts'
import { localLink } from '../links/local-link.ts'
import { Replica } from '../replica.ts'
import type { WitnessWrite } from '../service/service-api.ts'
import { NoTree } from './no-tree.ts'
import { configOfWitness, readEnd, type ServerLogEnd } from './records.ts'
import { isPart } from './server-log-sync.ts'
import { WitnessLog, type WitnessStart } from './witness-log.ts'

export interface WitnessParts {
  readonly ensemble: EnsembleId
  /** The replica of this worker's own page, and its server. */
  readonly main: Replica
  readonly server: ReplicaServer
  readonly browser: string
  readonly platform: Platform
}

/** Links to witnesses are numbered from here. */
const FIRST_LINK_ID = 2 ** 41
/**
 * A page whose replica does not lead after so many milliseconds and two round trips to the server
 * lets others have the witness.
 */
const ELECTED_WITHIN_MS = 4000
/** After its lead has ended, it leaves the witness to other pages for so many milliseconds. */
const PAUSE_MS = 3000

/** While no `sync` waits, the server is asked only at every other heartbeat. */
const IDLE_CONFIRM_MS = 1.8 * TIMES.heartbeat

interface Run {
  readonly log: WitnessLog
  readonly replica: Replica
  /** By then the page's replica must lead. */
  readonly electedBy: number
  hasLed: boolean
  /** `full`: the server has no more room for this log. `leaving`: the leader knows that. */
  room: 'enough' | 'full' | 'leaving'
}

/**
 * Runs the voter that a signaling server keeps, in the worker of a page that needs its vote. To the
 * ensemble it is one replica that moves from page to page with its log. That is safe because the
 * server takes a record only if it follows the last one: if another page runs the witness too, the
 * first record of that page ends this one. See docs/protocol.md, "The vote at the signaling
 * server".
 */
export class Witness {
  readonly #parts: WitnessParts
  #run: Run | null = null
  #links = FIRST_LINK_ID
  #pausedUntil = Number.NEGATIVE_INFINITY

  constructor(parts: WitnessParts) {
    this.#parts = parts
  }

  /** The core's state of the witness that runs here, to read only. */
  get peer(): Readonly<Peer> | null {
    return this.#run?.replica.peer ?? null
  }

  /** See ReplicaService.runWitness. */
  start(kept: string | null, roundTrip = 0): boolean {
    const { main, platform, ensemble } = this.#parts
    if (this.#run !== null || kept === null || platform.now() < this.#pausedUntil) return false
    const begins = startOf(main.peer, ensemble, readEnd(kept), platform)
    if (begins === null) return false
    const log = new WitnessLog(begins)
    const replica = this.#replica(log, begins)
    const electedBy = platform.now() + ELECTED_WITHIN_MS + 2 * roundTrip
    this.#run = { log, replica, electedBy, hasLed: false, room: 'enough' }
    replica.start()
    const [toMain, toWitness] = this.#link(log, begins, roundTrip)
    replica.linkOpened(toMain)
    main.linkOpened(toWitness)
    return true
  }

  /** See ReplicaService.nextWrite. */
  async next(stored: number, room?: 'long' | 'full'): Promise<WitnessWrite | null> {
    const run = this.#run
    if (run === null) return null
    if (room === 'long') this.#compact(run)
    else if (room === 'full' && run.room === 'enough') {
      run.room = 'full'
      this.look()
    }
    return run.log.next(stored)
  }

  /** See ReplicaService.witnessHeard. */
  heard(asked: number, stored?: number): number {
    return this.#run?.log.heard(asked, stored) ?? 0
  }

  /** The page's replica has another role, or time has passed. */
  look(): void {
    const { main, platform } = this.#parts
    const run = this.#run
    if (run === null) return
    const { role } = main.peer
    const { kind } = role
    if (kind === 'leading') {
      run.hasLed = true
      // Only an established leader can give the vote to a page, as when a voter's page is closed.
      if (run.room === 'full' && role.phase === 'broadcast') {
        run.room = 'leaving'
        run.replica.leave()
      }
      const { history, committed } = main.peer
      const isOver = witnessOf(configOf(history)) === null && configZxid(history) <= committed
      if (run.room === 'leaving' && isOver) this.end()
    } else if (run.hasLed) {
      // Other members may go on at once, if there are any.
      if (main.peer.links.size > 1) this.#pausedUntil = platform.now() + PAUSE_MS
      this.end()
    } else if (kind === 'following') this.end()
    else if (platform.now() > run.electedBy) this.end()
  }

  end(reason = 'the witness has ended'): void {
    const run = this.#run
    if (run === null) return
    this.#run = null
    run.log.fail(reason)
    // As in a crash: what counts is at the server.
    void run.replica.endWith([], 0 as Zxid)
  }

  #replica(log: WitnessLog, { replica }: WitnessStart): Replica {
    const ended = (): void => {
      if (this.#run?.log === log) this.end()
    }
    return new Replica({
      log,
      recovered: log.recover(),
      server: new NoTree(),
      platform: this.#parts.platform,
      browser: `server ${replica}`,
      witness: true,
      voters: 1,
      snapshotEvery: Number.POSITIVE_INFINITY,
      listener: {
        changed: () => undefined,
        leading: () => undefined,
        notLeading: () => undefined,
        notice: () => undefined,
        ended,
      },
    })
  }

  #link(log: WitnessLog, { replica, incarnation }: WitnessStart, roundTrip: number): readonly [PeerLink, PeerLink] {
    const { main, browser } = this.#parts
    const { id, incarnation: own = 0 } = main.peer.options
    const both = { format: HIGHEST_FORMAT, roundTrip }
    let confirmedAt = Number.NEGATIVE_INFINITY
    const confirm = (): Promise<void> => {
      const { role, now } = main.peer
      const isIdle = role.kind === 'leading' && role.syncs.length === 0 && role.late === null
      // To drop a pong is always safe. The witness's own goodbye travels in one, too.
      if (isIdle && now - confirmedAt < IDLE_CONFIRM_MS && this.#run?.room === 'enough') return Promise.reject()
      confirmedAt = now
      return log.confirm()
    }
    return localLink(
      {
        id: replica,
        about: { ...both, incarnation, browser: `server ${replica}`, adopted: true },
        // A pong says that this witness still follows this leader. That is true only if no other
        // page has run the witness since the leader asked.
        mayLeave: (message) => (message.kind === 'pong' ? confirm() : null),
      },
      { id, about: { ...both, incarnation: own, browser } },
      [this.#links++ as LinkId, this.#links++ as LinkId],
    )
  }

  /** The server's log is long: the page's tree replaces it, with what follows. */
  #compact({ log }: Run): void {
    const { main, server } = this.#parts
    const { role, delivered, diverged, history } = main.peer
    const isWhole = role.kind === 'leading' && role.phase === 'broadcast' && !diverged
    if (!isWhole || server.applied !== delivered || delivered > log.last) return
    log.replace({
      lineage: [],
      base: delivered,
      config: configEntryAt(history, delivered),
      chunks: server.snapshot(),
      entries: entriesBetween(history, delivered, log.last),
    })
  }
}

/**
 * The state in which the witness begins, from the end of the server's log. Null: this page cannot
 * use it.
 */
function startOf(
  peer: Readonly<Peer>,
  ensemble: EnsembleId,
  kept: ServerLogEnd,
  platform: Platform,
): WitnessStart | null {
  const { role, history, lineage } = peer
  const { epoch, last, witness } = kept
  const voter = witnessOf(configOf(history))
  const leads = role.kind === 'leading' && role.phase === 'broadcast'
  if (kept.ensemble !== ensemble || (voter === null ? !leads : role.kind === 'following')) return null
  if (voter !== null && voter !== witness?.replica) return null
  // Another page that can win with it would wait for this one.
  if (voter !== null && role.kind === 'looking' && !wouldWinWith(peer, voter)) return null
  if (!isPart(peer, kept)) return null
  const config = witness === undefined ? configEntryAt(history, last) : configOfWitness(witness)
  return {
    ensemble,
    replica: voter ?? witness?.replica ?? newId(ensemble, platform),
    incarnation: Math.floor(platform.wall()),
    accepted: Math.max(epoch, witness?.accepted ?? 0),
    epoch,
    lineage: lineage.filter((one) => one.epoch <= epoch),
    last,
    config,
    demoted: witness?.demoted ?? false,
  }
}

function newId(ensemble: EnsembleId, platform: Platform): ReplicaId {
  const bytes = platform.entropy(4)
  return witnessId(ensemble, new DataView(bytes.buffer, bytes.byteOffset).getUint32(0))
}
