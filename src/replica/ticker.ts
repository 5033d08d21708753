import { TIMES } from '../base/limits.ts'
import type { Peer } from '../zab/peer.ts'
import type { Platform } from './api.ts'

/** Is this an observer that is level? Then time matters to it only for heartbeats. */
const rests = ({ role }: Readonly<Peer>): boolean =>
  role.kind === 'following' && role.mode === 'observer' && role.phase === 'broadcast'

/**
 * Does the page get the worker's tick of this number? A hidden page whose replica rests has no
 * links to make, and gets one in four.
 */
export const wakesPage = (peer: Readonly<Peer>, tick: number): boolean =>
  tick % 4 === 0 || !peer.visibility.hidden || !rests(peer)

/**
 * Decides when a replica learns the time: every `TIMES.tick` milliseconds. But most tabs of a crowd
 * rest, and waking a worker costs more than all that it does then. So the timer of a replica that
 * rests rings only as often as heartbeats come, and other ticks go with turns that run anyway.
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

  /** Must the turn that begins now begin with a tick? */
  isDue(now: number): boolean {
    return this.#rests && now - this.#tickedAt >= TIMES.tick
  }

  /** Notes a tick, and returns for how many it stands. A sleep counts as one pause of the timer. */
  ticked(now: number): number {
    const passed = Math.min(now - this.#tickedAt, TIMES.heartbeat)
    this.#tickedAt = now
    return this.#rests ? passed / TIMES.tick : 1
  }

  /** Is it time to report the active sessions to the leader? If so, that counts as done. */
  reports(now: number): boolean {
    // The timer of a replica that rests may ring a little early.
    const isTime = now - this.#reportedAt >= TIMES.heartbeat - (this.#rests ? TIMES.tick : 0)
    if (isTime) this.#reportedAt = now
    return isTime
  }

  /** A turn has ended, and has left the core in this state. */
  turnEnded(peer: Readonly<Peer>): void {
    if (this.#stop === null || rests(peer) === this.#rests) return
    this.#rests = !this.#rests
    this.#stop()
    this.#stop = this.#every(this.#rests ? TIMES.heartbeat : TIMES.tick, this.#wake)
  }
}
