// Carries the calls of a woken page into its current session, in the order in which they were made.
// A call of one request is simply made, and repeated in the next session if it was not applied. A
// call of several writes cannot be repeated, so it starts only once the page knows its session.
import { hasCode, KeeperError } from '../base/errors.ts'
import { abortError, onAbort } from './abort.ts'
import type { ZnodeClient } from './api.ts'
import type { Client } from './client.ts'
import type { Clock } from './clock.ts'
import { microtask } from './microtask.ts'
import { ownedNodes } from './owned-nodes.ts'
import type { StopDetector } from './stop-detector.ts'

/** The waiting calls of the `Sessions` to which each client belongs. */
export const waitingCalls: WeakMap<ZnodeClient, WaitingCalls> = new WeakMap()

/**
 * A `write` changes the application's data. It is refused if the session ended while it excluded
 * other pages (see `OwnedNodes`), because another page may have taken over before this one learned
 * that it must stop writing. `other` is a read, or a request for something new, such as a lock.
 */
export type CallKind = 'write' | 'other'

interface CurrentSession {
  client(): Client
  stops(): Pick<StopDetector, 'latest' | 'survived'>
  /** See `StopDetector.isInDoubt`. False if no further session follows. */
  isInDoubt(): boolean
}

interface WaitTerms {
  readonly kind: CallKind
  readonly signal: AbortSignal | undefined
  /** If true, the call also rejects if the client gives up its session while the call waits. */
  readonly givesUp: boolean
}

interface Waiter {
  /** The position of the call among all calls. */
  readonly order: number
  /** True if the call may start although the session is in doubt. */
  readonly isReady: () => boolean
  readonly start: () => void
}

/** Returns the error for a write that was made in this client's session, if it must be refused. */
export function refusalOfWrite(client: ZnodeClient): KeeperError | null {
  if (client.state !== 'lost' || ownedNodes.get(client)?.isEmpty !== false) return null
  return new KeeperError(
    'SessionExpired',
    'the session has ended while this page held a lock or another ephemeral node',
  )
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

  /** True if the page knows its session, and no earlier call waits. */
  isClear(): boolean {
    return !this.#session.isInDoubt() && this.#phase === 'open' && this.#waiters.size === 0
  }

  /** Resolves when the page knows its session. The caller must start in the next microtask. */
  untilKnown({ kind, signal, givesUp }: WaitTerms): Promise<void> {
    const client = this.#session.client()
    const madeAt = this.#clock.now()
    const stops = this.#session.stops()
    const { latest } = stops
    // A call does not wait for later stops, or it would starve in a page that is blocked repeatedly.
    const isReady = (): boolean => stops.survived >= latest
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(abortError(signal))
      const abort = (): void => {
        this.#waiters.delete(waiter)
        reject(abortError(signal as AbortSignal))
      }
      const start = (): void => {
        signal?.removeEventListener('abort', abort)
        const refusal = kind === 'write' ? refusalOfWrite(client) : null
        if (client === this.#session.client()) resolve()
        else if (refusal !== null) reject(refusal)
        else if (givesUp && madeAt < client.overSince) reject(new KeeperError('SessionExpired'))
        else resolve()
      }
      const waiter = { order: this.#calls++, isReady, start }
      this.#waiters.add(waiter)
      if (signal !== undefined) onAbort(signal, abort)
    })
  }

  /** Makes the call, and makes it again in the next session where that is safe. */
  async repeat<T>(call: (client: Client) => Promise<T>, kind: CallKind): Promise<T> {
    const order = this.#calls++
    const turn = () => new Promise<void>((start) => this.#waiters.add({ order, isReady: () => true, start }))
    if (this.#phase !== 'open' && this.#session.client().state !== 'lost') await turn()
    for (;;) {
      const client = this.#session.client()
      const madeAt = this.#clock.now()
      const isHeldBack = kind === 'write' && this.#session.isInDoubt()
      // A write that was sent in an ended session would have an unknown outcome.
      if (isHeldBack) client.holdBack(this.#session.stops().latest)
      // A lock that is released after this call stops counting, but must still cover the write.
      const isUnderHold = !isHeldBack && ownedNodes.get(client)?.hasKnownNode === true
      this.#running++
      try {
        return await call(client)
      } catch (error) {
        // The call must certainly not have been applied, and must have been made after the client
        // gave up the session. If the client only learned of the expiry from the server,
        // `overSince` is −Infinity, so every call qualifies.
        const isOver = client.state === 'lost' && hasCode(error, 'SessionExpired') && error.outcome !== 'unknown'
        const hasSuccessor = this.#phase === 'collecting' || this.#session.client() !== client
        const isRefused = kind === 'write' && (isUnderHold || client.mayOwnNodes)
        if (!isOver || !hasSuccessor || isRefused || madeAt < client.overSince) throw error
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
    const isKnown = !this.#session.isInDoubt()
    const ready = [...this.#waiters].filter(({ isReady }) => isKnown || isReady())
    this.#phase = ready.length > 0 ? 'starting' : 'open'
    for (const waiter of ready.sort((a, b) => a.order - b.order)) {
      this.#waiters.delete(waiter)
      waiter.start()
    }
    if (ready.length > 0) microtask(() => this.resume())
  }
}
