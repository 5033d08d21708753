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
  /** The replica of this worker's page. `server` is its state machine. */
  readonly main: Replica
  readonly server: ReplicaServer
  readonly browser: string
  readonly platform: Platform
}

/** The first id of the links to witnesses, far above the ids of other links. */
const FIRST_LINK_ID = 2 ** 41
/**
 * If the page's replica does not lead within this many milliseconds plus two round trips to the
 * server, the page releases the witness for other pages.
 */
const ELECTED_WITHIN_MS = 4000
/** After losing leadership, a page leaves the witness to other pages for this many milliseconds. */
const PAUSE_MS = 3000

/**
 * While no `sync` is pending, only every other heartbeat is confirmed with the server (see
 * `#link`).
 */
const IDLE_CONFIRM_MS = 1.8 * TIMES.heartbeat

/** The state of a running witness. */
interface Run {
  readonly log: WitnessLog
  readonly replica: Replica
  /** The deadline by which the page's replica must lead. */
  readonly electedBy: number
  /** True once the page's replica has led with this witness. */
  hasLed: boolean
  /** `full`: the server has no space left. `leaving`: the witness has asked to give up its vote. */
  room: 'enough' | 'full' | 'leaving'
}

/**
 * Runs the witness: a voter that has no tree, and whose log is stored at a signaling server (the
 * "server log"). It lets a single device form a quorum while all others are off. It runs in the
 * worker of the page that needs its vote, linked in memory to that page's replica.
 *
 * To the ensemble it is one replica that moves from page to page with its log. That is safe because
 * the server accepts a record only if it follows the last one: if another page also runs the
 * witness, that page's first record fences this one. See docs/protocol.md, "The vote at the
 * signaling server".
 */
export class Witness {
  readonly #parts: WitnessParts
  #run: Run | null = null
  #links = FIRST_LINK_ID
  #pausedUntil = Number.NEGATIVE_INFINITY

  constructor(parts: WitnessParts) {
    this.#parts = parts
  }

  /** The Zab state of the running witness, or null. For reading only. */
  get peer(): Readonly<Peer> | null {
    return this.#run?.replica.peer ?? null
  }

  /**
   * Starts the witness from the server log's end position `kept`. Returns false if this page cannot
   * use it now. Implements ReplicaService.runWitness.
   */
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

  /**
   * Waits for the next write to send to the server, or null once the witness has ended. `stored` is
   * the number of the last completed write. `room` asks for a snapshot (`long`), or to move the
   * vote away (`full`). Implements ReplicaService.nextWrite.
   */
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

  /**
   * Passes on the server's acknowledgment of the writes up to the number `stored`, and of the
   * `confirm` calls up to `asked`. Returns the number of the latest such call. Implements
   * ReplicaService.witnessHeard.
   */
  heard(asked: number, stored?: number): number {
    return this.#run?.log.heard(asked, stored) ?? 0
  }

  /** Ends the witness if it is no longer useful here. Called on each role change and each tick. */
  look(): void {
    const { main, platform } = this.#parts
    const run = this.#run
    if (run === null) return
    const { role } = main.peer
    const { kind } = role
    if (kind === 'leading') {
      run.hasLed = true
      // The vote moves to a page just as when a voter's page closes. That needs an established
      // leader.
      if (run.room === 'full' && role.phase === 'broadcast') {
        run.room = 'leaving'
        run.replica.leave()
      }
      const { history, committed } = main.peer
      /** True once a configuration without the witness is committed. */
      const isOver = witnessOf(configOf(history)) === null && configZxid(history) <= committed
      if (run.room === 'leaving' && isOver) this.end()
    } else if (run.hasLed) {
      // If other members are linked, let them have the witness first.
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
    // Stop as in a crash: the durable state is at the server.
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

  /** Creates the in-memory link between the witness and the page's replica. */
  #link(log: WitnessLog, { replica, incarnation }: WitnessStart, roundTrip: number): readonly [PeerLink, PeerLink] {
    const { main, browser } = this.#parts
    const { id, incarnation: own = 0 } = main.peer.options
    const both = { format: HIGHEST_FORMAT, roundTrip }
    let confirmedAt = Number.NEGATIVE_INFINITY
    const confirm = (): Promise<void> => {
      const { role, now } = main.peer
      // `late` is set while a leader that has slept waits for a quorum to confirm it.
      const isIdle = role.kind === 'leading' && role.syncs.length === 0 && role.late === null
      // Rejecting drops the pong, which is always safe. But a leaving witness announces that in a
      // pong, so none is dropped then.
      if (isIdle && now - confirmedAt < IDLE_CONFIRM_MS && this.#run?.room === 'enough') return Promise.reject()
      confirmedAt = now
      return log.confirm()
    }
    return localLink(
      {
        id: replica,
        // `adopted` marks a replica that another page runs, and that should not lead.
        about: { ...both, incarnation, browser: `server ${replica}`, adopted: true },
        // A pong asserts that this witness still follows this leader. That holds only if no other
        // page has run the witness since the ping, so the server must confirm it first.
        mayLeave: (message) => (message.kind === 'pong' ? confirm() : null),
      },
      { id, about: { ...both, incarnation: own, browser } },
      [this.#links++ as LinkId, this.#links++ as LinkId],
    )
  }

  /**
   * Compacts the server log: a snapshot of the page's tree, plus the later entries, replaces it.
   */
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
 * Derives the witness's initial state from the end of the server log. Returns null if this page
 * cannot use the witness.
 */
function startOf(
  peer: Readonly<Peer>,
  ensemble: EnsembleId,
  kept: ServerLogEnd,
  platform: Platform,
): WitnessStart | null {
  const { role, history, lineage } = peer
  const { epoch, last, witness } = kept
  /** The witness's id, if one is a voter according to this page's log. */
  const voter = witnessOf(configOf(history))
  const leads = role.kind === 'leading' && role.phase === 'broadcast'
  // Only a leader may bring in a witness that does not vote yet. A follower never runs one. The
  // server log must be that voter's, and a prefix of this page's log (`isPart`).
  if (kept.ensemble !== ensemble || (voter === null ? !leads : role.kind === 'following')) return null
  if (voter !== null && voter !== witness?.replica) return null
  // Do not take the witness without being able to win: that would block a page that can.
  if (voter !== null && role.kind === 'looking' && !wouldWinWith(peer, voter)) return null
  if (!isPart(peer, kept)) return null
  const config = witness === undefined ? configEntryAt(history, last) : configOfWitness(witness)
  return {
    ensemble,
    replica: voter ?? witness?.replica ?? newId(ensemble, platform),
    incarnation: Math.floor(platform.wall()),
    accepted: Math.max(epoch, witness?.accepted ?? 0),
    epoch,
    // A lineage lists the leader and the start of each epoch of a log.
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
