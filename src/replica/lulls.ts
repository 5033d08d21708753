import { confirmedWithin } from '../base/hold-timeouts.ts'
import { TIMES } from '../base/limits.ts'
import type { ReplicaServer } from '../sessions/orders.ts'
import type { Fact } from '../zab/facts.ts'
import { lullOf, quietUntil } from '../zab/lull.ts'
import type { Peer } from '../zab/peer.ts'
import type { Platform } from './api.ts'

/** A shorter lull would save too little, in milliseconds. */
const LULL_MIN_MS = 4 * TIMES.heartbeat

/** True if this fact is the ping that begins a lull. */
export const beginsLull = (fact: Fact, peer: Readonly<Peer>): boolean =>
  fact.kind === 'received' && fact.message.kind === 'ping' && fact.message.lull !== undefined && lullOf(peer) === 0

/**
 * The host's side of lulls (see zab/lull.ts). It decides how long a lull a replica allows, and
 * pauses the worker's timers during one.
 */
export class Lulls {
  readonly #peer: Readonly<Peer>
  readonly #server: ReplicaServer
  readonly #platform: Pick<Platform, 'pauseTimers'>
  #longest: number | null = null
  /** When the first tick after the current pause is due. */
  #pausedUntil = Number.NEGATIVE_INFINITY

  constructor(peer: Readonly<Peer>, server: ReplicaServer, platform: Pick<Platform, 'pauseTimers'>) {
    this.#peer = peer
    this.#server = server
    this.#platform = platform
  }

  /**
   * Returns the longest lull that the replica's links and sessions allow, in milliseconds. It is 0
   * unless the replica `isIdle` and can pause its timers, which one in Node cannot.
   */
  longest(isIdle: boolean): number {
    // Links and sessions change only by events that end the idle time.
    this.#longest = isIdle ? (this.#longest ?? this.#computeLongest()) : null
    return this.#longest ?? 0
  }

  #computeLongest(): number {
    const { options, links } = this.#peer
    // The witness has no timers of its own, and leaves the decision to the leader in its worker.
    if (options.witness === true) return TIMES.lull
    if (options.adopted === true || this.#platform.pauseTimers === undefined) return 0
    const isLocal = [...links.values()].every(({ about }) => about.browser === options.browser)
    const timeouts = this.#server.status().sessions.map(({ timeout }) => confirmedWithin(timeout))
    const lull = Math.min(isLocal ? TIMES.lull : TIMES.lullAcrossDevices, ...timeouts)
    return lull >= LULL_MIN_MS ? lull : 0
  }

  /** Returns the part of the time since the last turn, at `since`, in which ticks were due. */
  missedSince(since: number, now: number): number {
    return now - Math.max(since, this.#pausedUntil - TIMES.heartbeat)
  }

  /** Must be called last in each turn, because the platform may run the worker's timers now. */
  turnEnded(now: number): void {
    const wasPaused = Number.isFinite(this.#pausedUntil)
    const until = quietUntil(this.#peer)
    this.#pausedUntil = until ?? Number.NEGATIVE_INFINITY
    if (this.#peer.options.witness === true) return
    if (until !== null) this.#platform.pauseTimers?.(Math.max(TIMES.heartbeat, until - now))
    else if (wasPaused) this.#platform.pauseTimers?.(0)
  }
}
