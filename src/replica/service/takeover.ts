import { debug } from '../../base/debug.ts'
import { TIMES } from '../../base/limits.ts'
import type { Eviction } from '../../storage/eviction.ts'
import type { OfferedLog } from '../../storage/revocable.ts'
import { configOf } from '../../zab/history.ts'
import type { Peer } from '../../zab/peer.ts'
import { votesAtServer } from '../../zab/witness.ts'

export interface TakeoverParts extends Eviction {
  /** The core of the page's own replica. */
  readonly peer: Readonly<Peer>
  /** True if the keeper is no page that may be stopped, so that it need not be visible. */
  readonly actsHidden?: boolean
  /** See `Adoption.untilSurveyed`. */
  untilSurveyed(): Promise<void>
  /** See `Adoption.reportBlocked`. */
  reportBlocked(): void
  /** Ends the page's replica without a goodbye, so that the page starts a new one. */
  restart(): void
}

/**
 * A blocked log is probed again once its owner has run, or after this many milliseconds. That probe
 * is a transaction too, which would block the other tab if the user switched to it just then.
 */
const BLOCKED_PAUSE_MS = 3 * TIMES.establish

/**
 * Frees the logs of this browser's stopped tabs when a visible page has no leader. It evicts all
 * silent owners, because its own log may be too old to name the voters. The page then restarts like
 * the first tab after a crash of the browser: it opens the best log, and adopts the other voters.
 * A page that cannot restart its worker adopts all of them.
 */
export class Takeover {
  readonly #parts: TakeoverParts
  /** The offers of the logs that count as blocked. */
  readonly #blocked = new Set<string>()
  #state: 'idle' | 'looking' | 'stopped' = 'idle'

  constructor(parts: TakeoverParts) {
    this.#parts = parts
  }

  /** Must be called regularly. */
  async look(): Promise<void> {
    if (this.#state !== 'idle' || !this.#isNeeded) return
    const { offeredLogs, untilSurveyed, reportBlocked, evict, restart } = this.#parts
    this.#state = 'looking'
    try {
      const logs = await offeredLogs()
      const verdicts = await Promise.all(logs.map((log) => this.#isAbandoned(log)))
      const abandoned = logs.filter((_, at) => verdicts[at])
      if (abandoned.length === 0) {
        if (logs.some(({ offer }) => this.#blocked.has(offer))) reportBlocked()
        return
      }
      // The survey holds the lock that an eviction needs, and is often due at the same time.
      await untilSurveyed()
      if (this.#isNeeded && (await evict(abandoned))) restart()
    } finally {
      if (this.#state === 'looking') this.#state = 'idle'
    }
  }

  stop(): void {
    this.#state = 'stopped'
  }

  /**
   * True if the page is visible and has no established leader, unless a signaling server has the
   * vote. A tab may also be stopped while this replica synchronizes with it.
   */
  get #isNeeded(): boolean {
    const { role, visibility, history } = this.#parts.peer
    const isHidden = visibility.hidden && !this.#parts.actsHidden
    const hasLeader = role.kind !== 'looking' && role.phase === 'broadcast'
    return this.#state !== 'stopped' && !hasLeader && !isHidden && !votesAtServer(configOf(history))
  }

  async #isAbandoned(log: OfferedLog): Promise<boolean> {
    const { isSilent, isBlocked } = this.#parts
    if (this.#blocked.has(log.offer) || !(await isSilent(log)) || !this.#isNeeded) return false
    if (!(await isBlocked(log))) return true
    debug?.('role', `an unfinished transaction blocks the log of ${log.identity.replica}`)
    this.#blocked.add(log.offer)
    // An owner that continues ends its transaction, so its next stop must be judged again.
    void isSilent(log, BLOCKED_PAUSE_MS).then(() => this.#blocked.delete(log.offer))
    return false
  }
}
