import { fromUtf8 } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import type { Refusals } from './refusals.ts'
import { type KeyRange, type Store, textOf, withPrefix } from './store.ts'

/** The rules by which a signaling server grants a page the right to create an ensemble. */
export interface GrantTerms {
  /**
   * How long the server grants nothing after starting without records, in milliseconds. It does not
   * know yet which ensembles exist, and waits for their members to report them.
   *
   * @defaultValue 30000
   */
  readonly youth: number
  /**
   * How long a grant keeps other pages from creating the ensemble, in milliseconds.
   *
   * @defaultValue 10000
   */
  readonly lease: number
  /**
   * How long the server remembers an ensemble after a member last reported it, in milliseconds.
   *
   * @defaultValue 604800000 (7 days)
   */
  readonly keep: number
  /**
   * The most ensembles that the server remembers. At this limit, it grants nothing.
   *
   * @defaultValue 10 million, or 100 000 for a server without persistent storage.
   */
  readonly topicsMax: number
}

export const GRANT_TERMS: GrantTerms = {
  youth: 30_000,
  lease: 10_000,
  keep: 7 * 24 * 3_600_000,
  topicsMax: 10_000_000,
}
export const TOPICS_IN_MEMORY_MAX = 100_000

/** The answer to a page that asks to create an ensemble. */
export type Verdict =
  /** The page may create the ensemble, and has `lease` milliseconds to confirm. */
  | { readonly type: 'grant'; readonly lease: number }
  /**
   * The page may retry after `retryAfter` milliseconds. `young`: the server has just started.
   * `leased`: another page has the grant. `full`: the store is full or has failed.
   */
  | { readonly type: 'deny'; readonly reason: 'young' | 'leased' | 'full'; readonly retryAfter: number }
  /** The topic already has an ensemble. */
  | { readonly type: 'deny'; readonly reason: 'founded'; readonly retryAfter: number; readonly ensemble: string }

/** The answer to a page that reports an ensemble. */
export type Confirmation =
  | { readonly type: 'confirmed' }
  /**
   * The topic belongs to this other ensemble. `ensemble` is null if another page has the grant now,
   * or the server could not store the record.
   */
  | { readonly type: 'refused'; readonly ensemble: string | null }

/**
 * The stored record of a topic, as JSON. It is either the topic's ensemble, with the time when a
 * member last reported it (`heard`), or a grant that is not confirmed yet. Times are in
 * milliseconds since 1970. The record of a retired topic has `next`, the id of the log that
 * replaces the topic's log. Its `ensemble` is a placeholder that matches no real ensemble.
 */
type Mark =
  | { readonly ensemble: string; readonly heard: number; readonly next?: string }
  | { readonly claim: string; readonly until: number }

const PREFIX = 'founded/'
/** The keys of all topic records. */
export const MARKS: KeyRange = withPrefix(PREFIX)
/** This key exists once the startup pause is over and all reported ensembles are stored. */
export const WHOLE = 'whole'

const RETRY_AFTER = 5000
const RETIRED_FOR = 366 * 24 * 3_600_000
/** A sweep reads every record, and only frees space. The first is early, for short-lived processes. */
const SWEEP_AFTER = { start: 3_600_000, sweep: 24 * 3_600_000 } as const
/**
 * To save writes, a member's report rewrites the record only if the record is older than this
 * fraction of `keep`.
 */
const RENEW_AFTER = 1 / 7
/** Also the answer when the store fails, because the protocol has no separate reason for that. */
const FULL: Verdict = { type: 'deny', reason: 'full', retryAfter: RETRY_AFTER }
const REFUSED: Confirmation = { type: 'refused', ensemble: null }

/** A topic may be any string, but PostgreSQL accepts neither NUL nor a lone surrogate in a key. */
const keyOf = (topic: string): string => PREFIX + topic.replace(/[\0\p{Surrogate}]/gu, '\ufffd')

/**
 * Decides which page may create the ensemble of a topic, so that pages that start together do not
 * create two. A topic is the signaling address that an ensemble's pages share. It is
 * derived from their shared secret, and the server may store their encrypted log under it. To
 * change the secret, a page *retires* (closes) the topic and names the new log that replaces the
 * old one.
 *
 * To *found* an ensemble means to create it. A page asks with `found` and gets a grant, then
 * confirms with `founded`; its `claim` identifies the attempt. The first confirmation wins, by
 * compare-and-swap, and a page writes nothing before it is confirmed. Safety does not depend on the
 * grant's lease, which only saves other pages from trying in vain. So clock skew does no harm.
 *
 * Members report their ensemble periodically, and a record without reports expires. A server that
 * starts without records grants nothing during a startup pause, while these reports arrive.
 */
export class Bootstrap {
  readonly #terms: GrantTerms
  readonly #refusals: Refusals
  readonly #isComplete: boolean
  #store: Store | null = null
  /** The end of the startup pause, in monotonic milliseconds. Nothing is granted before it. */
  #youngUntil: number
  /** True if the key WHOLE is stored, or with `alwaysOn`. A restart then needs no startup pause. */
  #hasWhole = false
  /**
   * How long the server was down before this start. It is estimated as the time since `newest`, the
   * latest report in the store. Members could not report meanwhile, so `duration` is subtracted
   * from the age of all records that were last written before the start.
   */
  #downtime = { newest: 0, duration: 0 }
  /** Members' reports that could not be stored yet: the ensemble of each topic. */
  readonly #unrecorded = new Map<string, string>()
  #sweptAt = performance.now()
  #sweepAfter: number = SWEEP_AFTER.start
  /**
   * The number of records. If other processes share the store, it can be off until the next
   * `sweep`.
   */
  size = 0

  /**
   * `isComplete` is the caller's assurance that no ensemble exists which the store lacks. It skips
   * the startup pause, as the stored key WHOLE does.
   */
  constructor(terms: GrantTerms, refusals: Refusals, isComplete: boolean) {
    this.#terms = terms
    this.#refusals = refusals
    this.#isComplete = isComplete
    this.#youngUntil = isComplete ? 0 : performance.now() + terms.youth
  }

  /**
   * Loads the store. Nothing is granted before this resolves. `alwaysOn` means that the service is
   * never down, so there is no downtime to allow for and no startup pause.
   */
  async open(store: Store, alwaysOn = false): Promise<void> {
    let [newest, size] = [0, 0]
    for await (const [, value] of store.entries(MARKS)) {
      const mark = JSON.parse(fromUtf8(value)) as Mark
      if ('heard' in mark) newest = Math.max(newest, mark.heard)
      size += 1
    }
    this.size = size
    if (!alwaysOn) this.#downtime = { newest, duration: Math.max(0, Date.now() - newest) }
    this.#hasWhole = alwaysOn || (await store.get(WHOLE)) !== undefined
    this.#youngUntil = this.#hasWhole || this.#isComplete ? 0 : performance.now() + this.#terms.youth
    this.#store = store
  }

  /** The remaining startup pause in milliseconds, during which no page may create an ensemble. */
  get pause(): number {
    return Math.max(0, this.#youngUntil - performance.now())
  }

  /** Answers a page that asks whether it may create the topic's ensemble. */
  found(topic: string, claim: string): Promise<Verdict> {
    const { lease } = this.#terms
    return this.#decide<Verdict>(topic, FULL, FULL, (mark, now) => {
      const ensemble = mark !== null && 'ensemble' in mark ? mark.ensemble : this.#unrecorded.get(topic)
      if (ensemble !== undefined) return [{ type: 'deny', reason: 'founded', retryAfter: RETRY_AFTER, ensemble }]
      if (this.pause > 0) return [{ type: 'deny', reason: 'young', retryAfter: this.pause }]
      if (mark !== null && 'claim' in mark && mark.claim !== claim)
        return [{ type: 'deny', reason: 'leased', retryAfter: mark.until - now }]
      return [
        { type: 'grant', lease },
        { claim, until: now + lease },
      ]
    })
  }

  /**
   * Records that the topic has an ensemble. The page that creates it passes its `claim`, and is
   * confirmed only once the record is durable. A member of an existing ensemble passes null. A
   * member's report overrides another page's grant, and is stored later if the store fails now.
   */
  async founded(topic: string, ensemble: string, claim: string | null): Promise<Confirmation> {
    // The answer is REFUSED if there is no room for the record, and null if the store fails.
    const answer = await this.#decide<Confirmation | null>(topic, REFUSED, null, (mark, now) => {
      if (mark !== null && 'ensemble' in mark) {
        if (mark.ensemble !== ensemble) return [{ type: 'refused', ensemble: mark.ensemble }]
        if (Math.abs(now - mark.heard) < this.#terms.keep * RENEW_AFTER)
          return claim === null ? [{ type: 'confirmed' }] : [{ type: 'confirmed' }, mark]
      } else if (claim !== null && ((mark !== null && mark.claim !== claim) || this.#unrecorded.has(topic)))
        // Another page has the grant, or a member has reported an ensemble that is not stored yet.
        return [REFUSED]
      return [{ type: 'confirmed' }, { ensemble, heard: now }]
    })
    if (claim !== null) return answer ?? REFUSED
    if (answer !== null) this.#unrecorded.delete(topic)
    else if (this.#unrecorded.size < TOPICS_IN_MEMORY_MAX) this.#unrecorded.set(topic, ensemble)
    return answer ?? { type: 'confirmed' }
  }

  /**
   * Retires a topic, and records the id of the log that replaces its log (`next`). The first call
   * wins, and every call resolves with the winner's `next` once that is durable. Resolves with null
   * if the store is full or has failed.
   */
  retire(topic: string, next: string): Promise<string | null> {
    return this.#decide<string | null>(topic, null, null, (mark, now) =>
      mark !== null && 'next' in mark ? [mark.next as string, mark] : [next, { ensemble: 'retired', heard: now, next }],
    )
  }

  /** Resolves with the `next` of a retired topic, or with null. Rejects if the store fails. */
  async successorOf(topic: string): Promise<string | null> {
    const mark = this.#unlessExpired(textOf(await this.#store?.get(keyOf(topic))), Date.now())
    return mark !== null && 'next' in mark ? (mark.next as string) : null
  }

  /** Forgets an ensemble whose log was deleted, so that its topic can have a new one. */
  async forget(topic: string, ensemble: string): Promise<void> {
    const key = keyOf(topic)
    const expected = textOf(await this.#store?.get(key))
    if (expected === null || (JSON.parse(expected) as { readonly ensemble?: string }).ensemble !== ensemble) return
    if (await this.#store?.swap({ key, expected, value: null })) this.size -= 1
  }

  /**
   * Stores pending reports, and then the key WHOLE. Call it every few seconds, and before the store
   * closes.
   */
  async flush(): Promise<void> {
    if (this.#store === null) return
    await Promise.all([...this.#unrecorded].map(([topic, ensemble]) => this.founded(topic, ensemble, null)))
    if (this.#hasWhole || this.pause > 0 || this.#unrecorded.size > 0) return
    await this.#store.swap({ key: WHOLE, expected: null, value: '1' })
    this.#hasWhole = true
  }

  /** Deletes the records that have expired, unless that was done within `interval` milliseconds. */
  async sweep(interval = this.#sweepAfter): Promise<void> {
    const store = this.#store
    if (store === null || performance.now() - this.#sweptAt < interval) return
    this.#sweptAt = performance.now()
    this.#sweepAfter = SWEEP_AFTER.sweep
    let size = 0
    const deletions: Promise<boolean>[] = []
    for await (const [key, value] of store.entries(MARKS)) {
      const expected = fromUtf8(value)
      if (this.#unlessExpired(expected, Date.now()) !== null) size += 1
      // If the deletion fails, the next sweep tries again.
      else deletions.push(store.swap({ key, expected, value: null }).catch(swallow(false)))
      if (deletions.length >= 1000) await Promise.all(deletions.splice(0))
    }
    await Promise.all(deletions)
    this.size = size
  }

  /** Resolves with the time at which the next record expires, or with Infinity. */
  async nextExpiry(): Promise<number> {
    let next = Number.POSITIVE_INFINITY
    for await (const [, value] of this.#store?.entries(MARKS) ?? [])
      next = Math.min(next, this.#expiryOf(JSON.parse(fromUtf8(value)) as Mark))
    return next
  }

  /**
   * Reads the topic's record and applies `rule`, which returns the answer and optionally a new
   * record. Retries if the compare-and-swap loses a race. Resolves with `full` if there is no room
   * for a new record, and with `failed` if the store fails.
   *
   * A rule that acknowledges a retry returns the unchanged record, because only a swap proves that
   * the record is durable.
   */
  async #decide<Answer>(
    topic: string,
    full: Answer,
    failed: Answer,
    rule: (mark: Mark | null, now: number) => readonly [Answer, Mark?],
  ): Promise<Answer> {
    const [store, key] = [this.#store, keyOf(topic)]
    try {
      while (store !== null) {
        const expected = textOf(await store.get(key))
        const now = Date.now()
        const [answer, next] = rule(this.#unlessExpired(expected, now), now)
        if (next === undefined) return answer
        if (expected === null && !(await this.#hasRoom())) return full
        if (!(await store.swap({ key, expected, value: JSON.stringify(next) }))) continue
        if (expected === null) this.size += 1
        return answer
      }
    } catch {
      // The store reports its own failure.
    }
    this.#refusals.count('storeFailed')
    return failed
  }

  async #hasRoom(): Promise<boolean> {
    const { topicsMax, lease } = this.#terms
    // A sweep reads every record, so a full server waits 0.1 ms for each record between sweeps.
    if (this.size >= topicsMax) await this.sweep(Math.max(lease, topicsMax / 10))
    if (this.size < topicsMax) return true
    this.#refusals.atLimit('founding.topicsMax', `No page may create an ensemble: this server remembers ${topicsMax}`)
    return false
  }

  #unlessExpired(stored: string | null, now: number): Mark | null {
    if (stored === null) return null
    const mark = JSON.parse(stored) as Mark
    // A lease that ends far in the future was granted before the clock was set back.
    if ('claim' in mark && mark.until >= now + 2 * this.#terms.lease) return null
    return now < this.#expiryOf(mark) ? mark : null
  }

  #expiryOf(mark: Mark): number {
    if ('claim' in mark) return mark.until
    if (mark.next !== undefined) return mark.heard + RETIRED_FOR
    const { newest, duration } = this.#downtime
    // Not every report rewrites the record, so `heard` may lag behind the last report by `keep *
    // RENEW_AFTER`. Allow that much more time.
    return mark.heard + (mark.heard <= newest ? duration : 0) + this.#terms.keep * (1 + RENEW_AFTER)
  }
}
