// Carries the calls of a page that has woken or has no connection into its current session, in the
// order in which they were made. A call of one request is simply made, and repeated in the next
// session if it was not applied. A call of several writes cannot be repeated, so it starts only
// once the page knows its session: it is connected, and the session has survived its last stop.

import { hasCode, KeeperError } from '../base/errors.ts'
import { abortError, onAbort } from './abort.ts'
import type { ZnodeClient } from './api.ts'
import type { Client } from './client.ts'
import type { Clock } from './clock.ts'
import { microtask } from './microtask.ts'
import type { CallKind } from './owned-nodes.ts'
import { scopeOf } from './scope.ts'
import { withWhy } from './session-error.ts'
import type { StopDetector } from './stop-detector.ts'

export type { CallKind }

interface CurrentSession {
  client(): Client
  stops(): Pick<StopDetector, 'latest' | 'survived'>
  /** See `StopDetector.isInDoubt`. False if no further session follows. */
  isInDoubt(): boolean
  /** See `ClientOptions.whyUnconnected`. */
  readonly whyUnconnected: (() => string | undefined) | undefined
}

interface WaitTerms {
  readonly kind: CallKind
  readonly signal: AbortSignal | undefined
  /** If true, a call after a stop may wait a whole timeout for each of the two sessions. */
  readonly isPatient: boolean
}

interface Waiter {
  /** The position of the call among all calls. */
  readonly order: number
  readonly isReady: () => boolean
  readonly start: () => void
  /** Called while the call waits and the next session is being opened, possibly several times. */
  readonly carryOver?: () => void
}

/** Returns the error for a write that was made in this client's session, if it must be refused. */
export function refusalOfWrite(client: ZnodeClient, kind: CallKind = 'write'): KeeperError | null {
  const { owned } = scopeOf(client)
  if (client.state !== 'lost' || owned?.mayCountFor(kind) !== true) return null
  const node = owned.firstFor(kind) ?? 'a lock or another ephemeral node'
  const remedy = 'Check that the write is still right, for example under a new hold, and then repeat the write'
  const message = `the session has ended while this page held ${node}, so another page may have taken over. ${remedy}.`
  return new KeeperError('SessionExpired', message)
}

export class WaitingCalls {
  readonly #session: CurrentSession
  readonly #clock: Clock
  readonly #waiters = new Set<Waiter>()
  #calls = 0
  /** The number of calls that `repeat` has made, and that have not settled. */
  #running = 0
  /**
   * New calls wait unless this is `open`, because they would overtake earlier ones. `collecting`
   * lasts from the end of a session until its calls have rejected. During `starting`, waiting calls
   * are taking their first step.
   */
  #phase: 'open' | 'collecting' | 'starting' = 'open'

  constructor(session: CurrentSession, clock: Clock) {
    this.#session = session
    this.#clock = clock
  }

  /** False while the session may have ended unnoticed, or an earlier call waits. */
  isClear(): boolean {
    const isInDoubt = this.#session.isInDoubt() || this.#session.client().state === 'suspended'
    return !isInDoubt && this.#phase === 'open' && this.#waiters.size === 0
  }

  /**
   * Resolves when the page knows its session, or none follows. The caller must start in the next
   * microtask. Rejects with SessionExpired if the next session does not open in time.
   */
  untilKnown({ kind, signal, isPatient }: WaitTerms): Promise<void> {
    const client = this.#session.client()
    const madeAt = this.#clock.now()
    const waitsTwice = isPatient && this.#session.isInDoubt()
    const stops = this.#session.stops()
    const { latest } = stops
    const isReady = (): boolean => {
      const current = this.#session.client()
      if (current.state === 'suspended' || current.state === 'connecting') return false
      // A call does not wait for later stops, or it would starve in a repeatedly blocked page.
      return current !== client || stops.survived >= latest || !this.#session.isInDoubt()
    }
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(abortError(signal))
      let cancelTimer: (() => void) | undefined
      const settle = (error: KeeperError | null): void => {
        this.#waiters.delete(waiter)
        signal?.removeEventListener('abort', abort)
        cancelTimer?.()
        if (error === null) resolve()
        else reject(error)
      }
      const abort = (): void => settle(abortError(signal as AbortSignal))
      const giveUp = (): void => {
        const message = withWhy('no connection for a whole session timeout', this.#session.whyUnconnected?.())
        settle(new KeeperError('SessionExpired', message))
      }
      const refusal = (): KeeperError | null => refusalOfWrite(client, kind)
      const start = (): void => settle(client === this.#session.client() ? null : refusal())
      const carryOver = (): void => {
        const error = refusal()
        const left = waitsTwice ? client.sessionTimeout : this.#timeLeft(client, madeAt)
        if (error !== null) settle(error)
        else if (cancelTimer !== undefined) return
        else if (left > 0) cancelTimer = this.#clock.after(left, giveUp)
        else giveUp()
      }
      const waiter = { order: this.#calls++, isReady, start, carryOver }
      this.#waiters.add(waiter)
      if (signal !== undefined) onAbort(signal, abort)
      if (client.state === 'connecting') carryOver()
    })
  }

  /** Makes the call, and makes it again in the next session where that is safe. */
  async repeat<T>(call: (client: Client) => Promise<T>, kind: CallKind): Promise<T> {
    const order = this.#calls++
    const turn = () => new Promise<void>((start) => this.#waiters.add({ order, isReady: () => true, start }))
    if (this.#phase !== 'open' && this.#session.client().state !== 'lost') await turn()
    const madeAt = this.#clock.now()
    for (let previous: Client | null = null; ;) {
      const client = this.#session.client()
      const isHeldBack = kind !== 'other' && this.#session.isInDoubt()
      // A write that was sent in an ended session would have an unknown outcome.
      if (isHeldBack) client.holdBack(this.#session.stops().latest)
      // A lock that is released after this call stops counting, but must still cover the write.
      const isUnderHold = !isHeldBack && scopeOf(client).owned?.countsFor(kind) === true
      this.#running++
      try {
        if (previous === null) return await call(client)
        return await client.withWaitLimit(this.#timeLeft(previous, madeAt), () => call(client))
      } catch (error) {
        // Only a call that has certainly not been applied may be repeated.
        const isOver = client.state === 'lost' && hasCode(error, 'SessionExpired') && error.outcome !== 'unknown'
        const hasSuccessor = this.#phase === 'collecting' || this.#session.client() !== client
        const refusal = isOver && hasSuccessor ? refusalOfWrite(client, kind) : null
        if (refusal !== null) throw Object.assign(refusal, { path: (error as KeeperError).path, cause: error })
        if (!isOver || !hasSuccessor || isUnderHold || this.#timeLeft(client, madeAt) <= 0) throw error
        previous = client
      } finally {
        if (--this.#running === 0 && this.#phase === 'collecting') microtask(() => this.renewed())
      }
      if (this.#phase !== 'open') await turn()
    }
  }

  /**
   * Must be called when a session has ended and another follows. Its calls reject in any order, so
   * they are collected first. One that is busy with something else is not awaited beyond this task.
   */
  collect(): void {
    this.#phase = 'collecting'
    this.#clock.after(0, () => this.endCollecting())
  }

  /** Must be called when the next session's client exists. */
  renewed(): void {
    if (this.#running === 0 && this.#session.client().state !== 'lost') this.endCollecting()
  }

  /** Must be called if no session follows after all. */
  endCollecting(): void {
    if (this.#phase === 'collecting') this.#phase = 'open'
    this.resume()
  }

  /** Starts the calls that need not wait any longer. */
  resume(): void {
    if (this.#phase === 'collecting') return
    if (this.#session.client().state === 'connecting') for (const waiter of this.#waiters) waiter.carryOver?.()
    const ready = [...this.#waiters].filter(({ isReady }) => isReady())
    this.#phase = ready.length > 0 ? 'starting' : 'open'
    for (const waiter of ready.sort((a, b) => a.order - b.order)) {
      this.#waiters.delete(waiter)
      waiter.start()
    }
    if (ready.length > 0) microtask(() => this.resume())
  }

  /**
   * Returns how many milliseconds a call that was made in this client's session may still wait for
   * the next one. A page cannot tell when its network is back, so each call gets a whole session
   * timeout. That time starts again if the server has reported the expiry, and so was within reach.
   */
  #timeLeft(client: Client, madeAt: number): number {
    return client.sessionTimeout - (madeAt < client.overSince ? this.#clock.now() - madeAt : 0)
  }
}
