import { TIMES } from '../base/limits.ts'
import type { Fact } from '../zab/facts.ts'
import { lullOf } from '../zab/lull.ts'
import type { Message } from '../zab/messages.ts'
import type { Peer } from '../zab/peer.ts'
import type { Platform } from './api.ts'

/**
 * A voter keeps its short ticks for this many milliseconds after an event. That covers the timeouts
 * that follow the end of a tab.
 */
const ALERT_MS: number = TIMES.reloadGrace + TIMES.heartbeat

/** True for an observer that has caught up. */
export const observes = ({ role }: Readonly<Peer>): boolean =>
  role.kind === 'following' && role.mode === 'observer' && role.phase === 'broadcast'

/** True if the role is established, and is not changing the voters or the leader. */
const isSettled = ({ role }: Readonly<Peer>): boolean =>
  role.kind !== 'looking' &&
  role.phase === 'broadcast' &&
  (role.kind === 'following' || (role.voterChange ?? role.handingOver ?? role.late) === null)

/** True if this fact shows that a link, a peer or the page has changed. */
export const endsRest = (fact: Fact): boolean =>
  fact.kind === 'received'
    ? fact.message.kind === 'pong' && Boolean(fact.message.leaves)
    : fact.kind !== 'syncRequested'

const ROUTINE: ReadonlySet<Message['kind']> = new Set(['ping', 'pong', 'syncRequest', 'syncReply'])

/** True for the messages of heartbeats and of the holds' confirmations, which continue in a lull. */
export const isRoutine = (fact: Fact): boolean => fact.kind === 'received' && ROUTINE.has(fact.message.kind)

/**
 * True if the worker should forward this tick to its page, which uses ticks to open connections. A
 * hidden page whose replica observes has none to open, and gets only every fourth tick,
 * unless a lull makes ticks rare anyway.
 */
export const wakesPage = (peer: Readonly<Peer>, tick: number): boolean =>
  tick % 4 === 0 || !peer.visibility.hidden || !observes(peer) || lullOf(peer) > 0

/**
 * Schedules a replica's clock ticks, every `TIMES.tick` milliseconds unless it *rests*. Waking a
 * worker costs more than the work that it then does. So the timer of a resting replica fires only
 * once per heartbeat, and its other ticks piggyback on turns (iterations of the replica's loop) that
 * run anyway. An observer rests once it has caught up, and a voter while nothing happens.
 */
export class Ticker {
  readonly #platform: Pick<Platform, 'every'>
  readonly #wake: () => void
  #stopSlow: (() => void) | null = null
  /** Null while the replica rests. */
  #stopFast: (() => void) | null = null
  #eventAt = 0
  #stirredAt = 0
  #tickedAt = 0
  #reportedAt = 0

  constructor(platform: Pick<Platform, 'every'>, wake: () => void) {
    this.#platform = platform
    this.#wake = wake
  }

  get rests(): boolean {
    return this.#stopSlow !== null && this.#stopFast === null
  }

  start(): void {
    // This timer always runs, because a new one may skip a beat to align with the worker's others.
    this.#stopSlow = this.#platform.every(TIMES.heartbeat, () => this.rests && this.#wake())
    this.#stopFast = this.#platform.every(TIMES.tick, this.#wake)
    this.#wake()
  }

  stop(): void {
    this.#stopFast?.()
    this.#stopSlow?.()
    this.#stopSlow = null
  }

  /** Records an event that ends a voter's rest: a write, or a change of a link, peer or page. */
  alert(now: number): void {
    this.#eventAt = now
  }

  /** Records an event that ends a lull, but needs no short ticks. */
  stir(now: number): void {
    this.#stirredAt = now
  }

  /** True if nothing has happened for so long that a lull may begin. */
  isCalm(peer: Readonly<Peer>, now: number): boolean {
    return now - Math.max(this.#eventAt, this.#stirredAt) > ALERT_MS && isSettled(peer)
  }

  /** True if the turn that starts now must begin with a tick. */
  isDue(now: number): boolean {
    return this.rests && now - this.#tickedAt >= TIMES.tick
  }

  /**
   * Records a tick, and returns how many intervals of `TIMES.tick` it stands for. That is 1 unless
   * the replica rests. A longer gap, as after a sleep, counts as one heartbeat.
   */
  ticked(now: number): number {
    const passed = Math.min(now - this.#tickedAt, TIMES.heartbeat)
    this.#tickedAt = now
    return this.rests ? passed / TIMES.tick : 1
  }

  /**
   * Returns true, once per heartbeat, when the active sessions should be reported to the leader.
   */
  reports(now: number): boolean {
    // The timer of a resting replica may fire slightly early.
    const isTime = now - this.#reportedAt >= TIMES.heartbeat - (this.rests ? TIMES.tick : 0)
    if (isTime) this.#reportedAt = now
    return isTime
  }

  /**
   * Must be called after each turn. Adjusts the timer if the replica has started or stopped
   * resting. No replica rests while its page's holds are urgent, so that they abort on time.
   */
  turnEnded(peer: Readonly<Peer>, now: number, holds: { readonly isUrgent: boolean }): void {
    const rests = (observes(peer) || (now - this.#eventAt > ALERT_MS && isSettled(peer))) && !holds.isUrgent
    if (this.#stopSlow === null || rests === this.rests) return
    this.#stopFast?.()
    this.#stopFast = rests ? null : this.#platform.every(TIMES.tick, this.#wake)
  }
}
