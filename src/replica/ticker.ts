import { TIMES } from '../base/limits.ts'
import type { Peer } from '../zab/peer.ts'
import type { Platform } from './api.ts'

/**
 * True if the replica *rests*: it is an observer that has caught up, and so needs clock ticks only
 * for heartbeats.
 */
const rests = ({ role }: Readonly<Peer>): boolean =>
  role.kind === 'following' && role.mode === 'observer' && role.phase === 'broadcast'

/**
 * True if the worker should forward this tick to its page, which uses ticks to open connections. A
 * hidden page whose replica rests has none to open, and gets only every fourth tick.
 */
export const wakesPage = (peer: Readonly<Peer>, tick: number): boolean =>
  tick % 4 === 0 || !peer.visibility.hidden || !rests(peer)

/**
 * Schedules a replica's clock ticks, normally every `TIMES.tick` milliseconds. But among many tabs
 * most replicas rest, and waking a worker costs more than the work that it then does. So the timer
 * of a resting replica fires only once per heartbeat, and its other ticks piggyback on turns
 * (iterations of the replica's loop) that run anyway.
 */
export class Ticker {
  readonly #every: Platform['every']
  readonly #wake: () => void
  #stop: (() => void) | null = null
  #rests = false
  #tickedAt = 0
  #reportedAt = 0

  constructor(platform: Pick<Platform, 'every'>, wake: () => void) {
    this.#every = (ms, tick) => platform.every(ms, tick)
    this.#wake = wake
  }

  start(): void {
    this.#stop = this.#every(TIMES.tick, this.#wake)
    this.#wake()
  }

  stop(): void {
    this.#stop?.()
    this.#stop = null
  }

  /** True if the turn that starts now must begin with a tick. */
  isDue(now: number): boolean {
    return this.#rests && now - this.#tickedAt >= TIMES.tick
  }

  /**
   * Records a tick, and returns how many intervals of `TIMES.tick` it stands for. That is 1 unless
   * the replica rests. A longer gap, as after a sleep, counts as one heartbeat.
   */
  ticked(now: number): number {
    const passed = Math.min(now - this.#tickedAt, TIMES.heartbeat)
    this.#tickedAt = now
    return this.#rests ? passed / TIMES.tick : 1
  }

  /**
   * Returns true, once per heartbeat, when the active sessions should be reported to the leader.
   */
  reports(now: number): boolean {
    // The timer of a resting replica may fire slightly early.
    const isTime = now - this.#reportedAt >= TIMES.heartbeat - (this.#rests ? TIMES.tick : 0)
    if (isTime) this.#reportedAt = now
    return isTime
  }

  /**
   * Must be called after each turn. Adjusts the timer if the replica has started or stopped
   * resting.
   */
  turnEnded(peer: Readonly<Peer>): void {
    if (this.#stop === null || rests(peer) === this.#rests) return
    this.#rests = !this.#rests
    this.#stop()
    this.#stop = this.#every(this.#rests ? TIMES.heartbeat : TIMES.tick, this.#wake)
  }
}
