import type { FramedPeerLink } from '../../transport/framed-peer-link.ts'
import { TICK_MS } from './stale-link-closer.ts'

// Times in milliseconds.

/** A link is probed when it has been quiet for this long, as links without heartbeats are. */
const QUIET_MS = 1000
/** A link is silent when it has been quiet for this long, plus two round trips. */
const SILENT_MS = QUIET_MS + 1250
/**
 * How often a busy link is probed, to measure its round trip. In a lull, this also keeps a relayed
 * link from being idle for so long that a Durable Object hibernates.
 */
const MEASURE_EVERY = 5000

type ProbedLink = Pick<FramedPeerLink, 'probe' | 'onecho'>

/**
 * Measures a link's round trip, and detects that the link has fallen silent, which a browser takes
 * 15 s to report. It counts ticks instead of time, so that a pause of this worker is no silence.
 */
export class LinkProber {
  readonly #link: ProbedLink
  readonly #isLocal: boolean
  readonly #now: () => number
  readonly #report: (roundTrip: number | null) => void
  #roundTrip = 0
  #quiet = 0
  #probedAt = Number.NEGATIVE_INFINITY
  #awaitsEcho = false
  #isSilent = false

  /**
   * `report` gets each round trip in milliseconds, and null when the link falls silent. A link
   * within one browser (`isLocal`) has no path to lose, so it is measured only once.
   */
  constructor(link: ProbedLink, isLocal: boolean, now: () => number, report: (roundTrip: number | null) => void) {
    this.#link = link
    this.#isLocal = isLocal
    this.#now = now
    this.#report = report
    link.onecho = () => {
      if (!this.#awaitsEcho) return
      this.#awaitsEcho = false
      this.#roundTrip = now() - this.#probedAt
      report(this.#roundTrip)
    }
  }

  /** Must be called for each frame that arrives. */
  received(): void {
    this.#quiet = 0
    if (this.#isSilent) this.#report(this.#roundTrip)
    this.#isSilent = false
  }

  /** Must be called every TICK_MS. A lull has fewer ticks, and so stretches these times. */
  ticked(): void {
    if (this.#isLocal && Number.isFinite(this.#probedAt)) return
    this.#quiet += TICK_MS
    if (!this.#awaitsEcho && (this.#quiet >= QUIET_MS || this.#now() - this.#probedAt >= MEASURE_EVERY)) {
      this.#awaitsEcho = true
      this.#probedAt = this.#now()
      this.#link.probe()
    }
    if (this.#isSilent || this.#quiet < SILENT_MS + 2 * this.#roundTrip) return
    this.#isSilent = true
    this.#report(null)
  }
}
