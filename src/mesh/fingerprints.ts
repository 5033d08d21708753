import type { Negotiation } from '../signaling/signal.ts'

/**
 * Collects the certificate fingerprints of both ends of a WebRTC connection from their session
 * descriptions (SDP), and calls back once, when both are known. The two ends then prove to each
 * other that they know the ensemble's secret. That proof covers the fingerprints, so it is valid
 * for this connection only.
 */
export class Fingerprints {
  /** The callback, which receives both fingerprints. */
  readonly #known: (mine: string, theirs: string) => void
  #mine: string | null = null
  #theirs: string | null = null
  #reported = false

  constructor(known: (mine: string, theirs: string) => void) {
    this.#known = known
  }

  /** True once both fingerprints are known. */
  get known(): boolean {
    return this.#reported
  }

  /** Takes the fingerprint from a negotiation step that this end sends, if it contains one. */
  mine(step: Negotiation): void {
    this.#mine ??= fingerprint(step)
    this.#report()
  }

  /**
   * Takes the fingerprint from a negotiation step that the other end has sent, if it contains one.
   */
  theirs(step: Negotiation): void {
    this.#theirs ??= fingerprint(step)
    this.#report()
  }

  #report(): void {
    if (this.#reported || this.#mine === null || this.#theirs === null) return
    this.#reported = true
    this.#known(this.#mine, this.#theirs)
  }
}

/**
 * Returns the distinct fingerprints in a description as one string, or null if it has none. A
 * description may have one for the session and one for each media section.
 */
function fingerprint(step: Negotiation): string | null {
  if (step.type === 'candidate') return null
  const found = step.sdp.matchAll(/^a=fingerprint:(\S+) (\S+)\s*$/gm)
  const all = new Set([...found].map(([, hash, value]) => `${hash?.toLowerCase()} ${value?.toUpperCase()}`))
  return all.size === 0 ? null : [...all].sort().join(' ')
}
