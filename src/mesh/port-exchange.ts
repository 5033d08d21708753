import { isWebKit } from '../base/engine.ts'
import type { ExchangeMessage } from '../base/exchange-messages.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import type { LinkEnds } from '../base/link.ts'
import { replicaLock } from '../base/liveness-locks.ts'

export type PortEnds = LinkEnds<MessagePort>

/**
 * Another page's offer of a *link*, a set of MessageChannels between two pages. `ends` are this
 * page's ports.
 */
export interface PortOffer {
  readonly from: ReplicaId
  readonly incarnation: number
  readonly attempt: number
  /** A random id of this link. Both sides know it, and no page of another origin does. */
  readonly token: string
  readonly ends: PortEnds
}

/**
 * The outcome of an offer: this page's ends if it was accepted. `unknown` means that the other page
 * is unreachable this way, or declined. `silent` means that it has not answered, and may have
 * accepted.
 */
export type Taken = { readonly ends: PortEnds; readonly token: string } | 'unknown' | 'silent'

/** Makes links to the other members (replicas) in the same browser, without a network. */
export interface Exchange {
  /** Called for each offer of another page. Returns whether the offer is accepted. */
  onoffer: ((offer: PortOffer) => boolean) | null
  /** Registers this member. Resolves when others can offer it links, or on failure or timeout. */
  enter(ensemble: EnsembleId, self: ReplicaId): Promise<unknown>
  /**
   * Offers a link to another member. `incarnation` is this member's own run number, which grows
   * with each restart. `attempt` numbers the connection attempt.
   */
  offer(to: ReplicaId, incarnation: number, attempt: number): Promise<Taken>
  /**
   * Must be called when a member that no BroadcastChannel reaches has announced itself. Resolves with
   * true if this page has only now registered, and that member is in this browser.
   */
  prepareFor(peer: ReplicaId): Promise<boolean>
  /** Must be called every 250 ms, to fire the timeouts. */
  ticked(): void
  close(): void
}

// Times in milliseconds.

/** How long a page waits for the exchange, a SharedWorker, to confirm the page's registration. */
const ENTER_MS = 500
/**
 * How long a page waits for the answer to an offer. It then assumes that the other page or the
 * exchange is frozen or gone.
 */
const ANSWER_MS = 500
/**
 * How often a page checks that the exchange is still running. The browser may terminate that worker
 * when one of its pages closes, and no event tells the other pages.
 */
const ASK_MS = 10_000

// This expression must stay on one line, so that every bundler detects it.
const start = (): SharedWorker =>
  new SharedWorker(new URL('../../workers/exchange.js', import.meta.url), { type: 'module', name: 'tabkeeper' })

interface Self {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
}

const nameOf = ({ ensemble, replica }: Self): string => `${ensemble}/${replica}`

/**
 * Links a page to the other pages of its browser. A SharedWorker, the exchange
 * (workers/exchange.ts), passes the ends of MessageChannels between them. An offer resolves with
 * `unknown` if the exchange cannot start or does not know the other page. That is so if the other
 * page is in another browser or runs an older version.
 *
 * In WebKit, the exchange starts only for a tab that needs it. WebKit runs a SharedWorker in the
 * process of one of its pages, so the worker stops with that page. When that page closes, WebKit
 * restarts the worker in another page's process, which that can crash.
 */
export class PortExchange implements Exchange {
  onoffer: ((offer: PortOffer) => boolean) | null = null
  readonly #now: () => number
  /** The callbacks of the unanswered offers, by token. `taken` means accepted. */
  readonly #answers = new Map<string, (taken: boolean) => void>()
  /**
   * The pending timeouts. `ticked` fires them instead of `setTimeout`, because browsers run a
   * hidden page's timers only once a minute.
   */
  readonly #waits = new Set<{ readonly until: number; readonly end: () => void }>()
  #self: Self | null = null
  #port: MessagePort | null = null
  #entered: (known: boolean) => void = () => undefined
  /** Resolves with true if the exchange confirms this page's registration, null on a timeout. */
  #isKnown: Promise<boolean | null> = Promise.resolve(false)
  #askAt = Number.POSITIVE_INFINITY
  /** True while the exchange waits for a tab that needs it. */
  #isDeferred = isWebKit()

  /** `now` returns monotonic milliseconds. */
  constructor(now: () => number) {
    this.#now = now
    if (!this.#isDeferred) this.#connect()
  }

  enter(ensemble: EnsembleId, replica: ReplicaId): Promise<unknown> {
    this.#self = { ensemble, replica }
    this.#introduce()
    return this.#isKnown
  }

  async offer(to: ReplicaId, incarnation: number, attempt: number): Promise<Taken> {
    const self = this.#self
    if ((await this.#isKnown) !== true || self === null || this.#port === null) return 'unknown'
    const token = crypto.randomUUID()
    // A link's channels: protocol messages, large transfers, and messaging between pages.
    const [control, bulk, talk] = [new MessageChannel(), new MessageChannel(), new MessageChannel()]
    const answer = new Promise<boolean>((resolve) => void this.#answers.set(token, resolve))
    const names = { from: nameOf(self), to: nameOf({ ...self, replica: to }) }
    const message: ExchangeMessage = { kind: 'offer', ...names, token, replica: self.replica, incarnation, attempt }
    this.#port.postMessage(message, [control.port2, bulk.port2, talk.port2])
    const taken = await this.#within(ANSWER_MS, answer)
    this.#answers.delete(token)
    const ends = { control: control.port1, bulk: bulk.port1, talk: talk.port1 }
    if (taken === true) return { ends, token }
    for (const port of Object.values(ends)) port.close()
    if (taken === false) return 'unknown'
    // The silence may be the exchange's fault and not the other page's, so check the exchange.
    this.#ask()
    return 'silent'
  }

  /** COMPAT(0.7): Without a network, only ports link its tabs. Their Web Locks reveal them. */
  async prepareFor(peer: ReplicaId): Promise<boolean> {
    if (!this.#isDeferred || this.#self === null) return false
    const lock = replicaLock({ ensemble: this.#self.ensemble, replica: peer })
    const { held = [] } = await navigator.locks.query()
    if (this.#self === null || !held.some(({ name }) => name === lock)) return false
    if (this.#isDeferred) {
      this.#isDeferred = false
      this.#connect()
      this.#introduce()
    }
    return (await this.#isKnown) === true
  }

  ticked(): void {
    const now = this.#now()
    for (const wait of this.#waits) if (wait.until <= now) wait.end()
    if (this.#port !== null && now >= this.#askAt) this.#ask()
  }

  close(): void {
    this.#leave()
    this.#self = null
    for (const wait of this.#waits) wait.end()
  }

  #connect(): void {
    if (typeof SharedWorker === 'undefined') return
    try {
      const worker = start()
      // The worker's file cannot be loaded.
      worker.onerror = () => {
        this.#port = null
        this.#entered(false)
      }
      this.#port = worker.port
    } catch {
      // For example because the Content-Security-Policy allows no such worker.
      return
    }
    this.#port.onmessage = ({ data, ports }: MessageEvent<ExchangeMessage>) => this.#received(data, ports)
  }

  /** Registers this page with the exchange. */
  #introduce(): void {
    if (this.#port === null || this.#self === null) return
    const entered = new Promise<boolean>((resolve) => {
      this.#entered = resolve
    })
    this.#isKnown = this.#within(ENTER_MS, entered)
    this.#askAt = this.#now() + ASK_MS
    this.#send({ kind: 'enter', page: nameOf(this.#self) })
  }

  /** Checks the exchange by registering again. If that fails, reconnects to it or restarts it. */
  #ask(): void {
    this.#introduce()
    const asked = this.#port
    void this.#isKnown.then((known) => {
      if (known === true || asked === null || this.#port !== asked) return
      this.#leave()
      this.#connect()
      this.#introduce()
    })
  }

  #leave(): void {
    if (this.#self !== null) this.#send({ kind: 'leave', page: nameOf(this.#self) })
    this.#port?.close()
    this.#port = null
  }

  #received(message: ExchangeMessage, [control, bulk, talk]: readonly MessagePort[]): void {
    if (message.kind === 'enter') this.#entered(true)
    else if (message.kind === 'answer') this.#answers.get(message.token)?.(message.taken)
    else if (message.kind === 'offer' && control !== undefined && bulk !== undefined) {
      const { replica: from, incarnation, attempt, token } = message
      const ends = { control, bulk, ...(talk === undefined ? {} : { talk }) }
      const taken = this.onoffer?.({ from, incarnation, attempt, token, ends }) ?? false
      this.#send({ kind: 'answer', to: message.from, token, taken })
    }
  }

  #send(message: ExchangeMessage): void {
    this.#port?.postMessage(message)
  }

  /** Resolves like `promise`, or with null after `ms` or when `close` is called. */
  async #within<T>(ms: number, promise: Promise<T>): Promise<T | null> {
    const wait = { until: this.#now() + ms, end: (): void => undefined }
    const late = new Promise<null>((resolve) => {
      wait.end = () => resolve(null)
    })
    this.#waits.add(wait)
    try {
      return await Promise.race([promise, late])
    } finally {
      this.#waits.delete(wait)
    }
  }
}
