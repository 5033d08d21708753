/** Times are in milliseconds. */
export interface GrantTerms {
  /**
   * For this long after a start without records, the server grants nothing: it does not know yet
   * which ensembles exist, and waits for their members to report them.
   */
  readonly youth: number
  /**
   * For this long a grant keeps other pages from founding. The founder must report its ensemble
   * before.
   */
  readonly lease: number
  /** For this long the server remembers an ensemble after its members last reported it. */
  readonly keep: number
  /** The most topics that are remembered. When there are that many, nothing is granted. */
  readonly topicsMax: number
}

export const GRANT_TERMS: GrantTerms = {
  youth: 30_000,
  lease: 10_000,
  keep: 7 * 24 * 3600 * 1000,
  topicsMax: 100_000,
}

export type Verdict =
  /** The asker may found the ensemble. It has `lease` milliseconds to confirm. */
  | { readonly type: 'grant'; readonly lease: number }
  /** The asker may ask again after `retryAfter` milliseconds. */
  | { readonly type: 'deny'; readonly reason: 'young' | 'leased' | 'full'; readonly retryAfter: number }
  /** The topic has an ensemble already. */
  | { readonly type: 'deny'; readonly reason: 'founded'; readonly retryAfter: number; readonly ensemble: string }

export type Confirmation =
  | { readonly type: 'confirmed' }
  /**
   * The topic belongs to this other ensemble. Null: another page founds it now, the grant is over,
   * the server remembers no more topics, or it could not write the record to its disk.
   */
  | { readonly type: 'refused'; readonly ensemble: string | null }

type Mark =
  | { readonly kind: 'leased'; readonly claim: string; readonly until: number }
  | { readonly kind: 'founded'; readonly ensemble: string; readonly until: number }

const RETRY_FOUNDED = 5000

/**
 * Decides which page may found the ensemble of a topic: one at a time. A grant is a lease; it
 * becomes final when the founder reports that its log is on disk. If a member reports an existing
 * ensemble, that overrides a lease. Knows no clock: callers pass `now`, monotonic milliseconds.
 */
export class Grants {
  readonly #terms: GrantTerms
  readonly #bornAt: number
  /** Until then nothing is granted: members may still have to report existing ensembles. */
  #youngUntil: number
  /** Called for each founded ensemble that is no longer remembered. */
  readonly #forgot: (topic: string) => void
  /** By topic. Expired ones may still be among them. */
  readonly #marks = new Map<string, Mark>()
  #sweptAt = Number.NEGATIVE_INFINITY

  constructor(terms: GrantTerms, now: number, forgot: (topic: string) => void = () => undefined) {
    this.#terms = terms
    this.#bornAt = now
    this.#youngUntil = now + terms.youth
    this.#forgot = forgot
  }

  /**
   * Restores what this server knew before a restart. `silence`: milliseconds between the last
   * report of this ensemble and the last report of any; members cannot report while no server runs,
   * so the time without a server does not count. Does not override what members have reported since
   * the start.
   */
  recall(topic: string, ensemble: string, silence: number, now: number): void {
    const left = this.#terms.keep - silence
    if (left <= 0) this.#forgot(topic)
    else if (this.#mark(topic, now)?.kind !== 'founded')
      this.#put(topic, { kind: 'founded', ensemble, until: now + left }, now)
  }

  /** Milliseconds until the first grant is possible; 0 if it is possible now. */
  youthLeft(now: number): number {
    return Math.max(0, this.#youngUntil - now)
  }

  /** All existing ensembles are known: grants are possible from now on. */
  complete(now: number): void {
    this.#youngUntil = Math.min(this.#youngUntil, now)
  }

  /** The number of topics that are remembered. */
  get size(): number {
    return this.#marks.size
  }

  /** Grants the page with this claim to found the topic's ensemble, or denies it. */
  found(topic: string, claim: string, now: number): Verdict {
    const { lease } = this.#terms
    const mark = this.#mark(topic, now)
    if (mark?.kind === 'founded')
      return { type: 'deny', reason: 'founded', retryAfter: RETRY_FOUNDED, ensemble: mark.ensemble }
    const young = this.youthLeft(now)
    if (young > 0) return { type: 'deny', reason: 'young', retryAfter: young }
    if (mark !== null && mark.claim !== claim) return { type: 'deny', reason: 'leased', retryAfter: mark.until - now }
    if (!this.#put(topic, { kind: 'leased', claim, until: now + lease }, now))
      return { type: 'deny', reason: 'full', retryAfter: RETRY_FOUNDED }
    return { type: 'grant', lease }
  }

  /**
   * Records that an ensemble exists. `claim`: the attempt that founded it, or null if a member
   * reports an existing ensemble.
   */
  founded(topic: string, ensemble: string, claim: string | null, now: number): Confirmation {
    const mark = this.#mark(topic, now)
    if (mark?.kind === 'founded' && mark.ensemble !== ensemble) return { type: 'refused', ensemble: mark.ensemble }
    if (mark?.kind === 'leased' && claim !== null && mark.claim !== claim) return { type: 'refused', ensemble: null }
    // If the lease has run out, another page may have founded an ensemble since, so the claim is
    // refused. But a server that grants nothing yet, or started less than one lease ago, has
    // granted nothing that could have run out: it has forgotten the lease in a restart, and the
    // claim counts.
    if (mark === null && claim !== null && now >= Math.max(this.#youngUntil, this.#bornAt + this.#terms.lease))
      return { type: 'refused', ensemble: null }
    const put = this.#put(topic, { kind: 'founded', ensemble, until: now + this.#terms.keep }, now)
    return put ? { type: 'confirmed' } : { type: 'refused', ensemble: null }
  }

  #mark(topic: string, now: number): Mark | null {
    const mark = this.#marks.get(topic)
    if (mark === undefined) return null
    if (mark.until > now) return mark
    this.#drop(topic, mark)
    return null
  }

  #drop(topic: string, { kind }: Mark): void {
    this.#marks.delete(topic)
    if (kind === 'founded') this.#forgot(topic)
  }

  #put(topic: string, mark: Mark, now: number): boolean {
    this.#marks.delete(topic)
    if (this.#marks.size >= this.#terms.topicsMax) this.#sweep(now)
    if (this.#marks.size >= this.#terms.topicsMax) return false
    this.#marks.set(topic, mark)
    return true
  }

  /**
   * Removes what has expired. The walk over all topics is long, so it happens at most once in the
   * time of a lease.
   */
  #sweep(now: number): void {
    if (now < this.#sweptAt + this.#terms.lease) return
    this.#sweptAt = now
    for (const [topic, mark] of this.#marks) if (mark.until <= now) this.#drop(topic, mark)
  }
}
