import type { ReplicaId } from '../base/ids.ts'
import type { RetireOutcome } from '../base/server-log-protocol.ts'
import { parseEnvelope } from './parse-signal.ts'
import { type ConnectionParts, refusalOf, ServerConnection, type ServerSocket } from './server-connection.ts'
import type { Envelope } from './signal.ts'
import type { Signaling } from './signaling.ts'

/** A message to or from a server. */
type Message = { readonly [field: string]: unknown }

/** What a server answers to a page that wants to found an ensemble. */
export type Answer =
  /** `lease`: how long the page has to confirm, in milliseconds. */
  | { readonly kind: 'granted'; readonly lease: number }
  /**
   * `reason`: `young` (the server has just started), `leased` (another page founds now), `founded`
   * (there is an ensemble), or `full` (the server cannot remember another one).
   * `retryAfter`: milliseconds.
   */
  | { readonly kind: 'denied'; readonly reason: string; readonly retryAfter: number }
  | { readonly kind: 'confirmed' }
  /**
   * `founded`: there is another ensemble. Else the grant is over, or the server cannot remember
   * this one.
   */
  | { readonly kind: 'refused'; readonly founded: boolean }
  /** There is no connection or no answer in time, or the server does not know founding. */
  | { readonly kind: 'silence' }

export interface ServerStatus {
  readonly url: string
  readonly open: boolean
  readonly connecting: boolean
  /** Why the server refuses this page. Null: it accepts it, or has not answered. */
  readonly refused: string | null
  /** More than one store has answered at this address. */
  readonly hasTwoStores?: true
}

/** What is wrong with a server: it refuses this page for this reason, or has two stores (null). */
export type ServerTrouble = (url: string, reason: string | null) => void

/** Called for each signal, once for every server that it comes over. */
type Receive = (signal: Envelope) => void

interface Question {
  readonly to: ServerConnection | undefined
  readonly topic: string
  readonly claim: string | null
  readonly types: readonly unknown[]
  /** Null: there is no answer. */
  readonly answer: (answer: Message | null) => void
}

// Times in milliseconds.
const ANSWER_WITHIN = 3000
const RETRY_AFTER_MAX = 60_000
/**
 * How often the first server is reminded of an ensemble. It forgets one after a week without that,
 * and a page may be open for longer.
 */
const REMIND_EVERY = 3_600_000

/**
 * The signaling servers of a member, all used at once, with one connection each. They speak the
 * y-webrtc protocol, and one thing more: they decide which page may found an ensemble. Only the
 * first of the sorted addresses is asked that, so that all pages ask the same server.
 */
export class SignalServers {
  #connections: readonly ServerConnection[] = []
  readonly #parts: ConnectionParts
  readonly #trouble: ServerTrouble
  /** The id of the store that has answered at each address. Null: several have. */
  readonly #stores = new Map<string, string | null>()
  /** The reasons for which further connections were refused. Each is reported once. */
  readonly #refusals = new Set<string>()
  #hurry = false
  readonly #topics = new Map<string, Set<Receive>>()
  readonly #reached = new Set<() => void>()
  readonly #questions = new Set<Question>()
  /**
   * The fingerprints of ensembles that exist (see `bootstrapMark`), by topic. The first server gets
   * them after each reconnection, and every `REMIND_EVERY`.
   */
  readonly #known = new Map<string, string>()
  #stopReminding: () => void = () => {}
  #ended = false
  #firstOpened: () => void = () => {}
  /** Called when a server reports that a topic of this page was retired. */
  onretired: (topic: unknown) => void = () => {}
  /**
   * Resolves when the first of the sorted addresses is connected, which decides on founding. That
   * may never happen.
   */
  readonly firstOpen = new Promise<void>((resolve) => {
    this.#firstOpened = resolve
  })

  /** `urls`: `ws:` or `wss:` addresses. With none, `start` must give them later. */
  constructor(urls: readonly string[], parts: ConnectionParts, trouble: ServerTrouble = () => undefined) {
    this.#parts = parts
    this.#trouble = trouble
    this.start(urls)
  }

  start(urls: readonly string[]): void {
    if (this.#ended) return
    const sorted = [...new Set(urls.map((url) => new URL(url).href))].sort()
    this.#connections = sorted.map((url, i) => {
      const connection: ServerConnection = new ServerConnection(url, this.#parts, {
        opened: () => this.#opened(connection, i === 0),
        refused: (reason) => this.#trouble(url, reason),
        received: (message) =>
          message['type'] === 'pong' ? this.metStore(url, message['store']) : this.#received(message, connection),
      })
      connection.hurry = this.#hurry
      return connection
    })
  }

  /** The state of the connection to each server. */
  get status(): readonly ServerStatus[] {
    return this.#connections.map(({ url, open, connecting, refusal: refused }) => ({
      ...{ url, open, connecting, refused },
      ...(this.#stores.get(url) === null && { hasTwoStores: true }),
    }))
  }

  /** A server has named its store. Older ones name none. */
  metStore(url: string, id: unknown): void {
    const known = this.#stores.get(url)
    if (typeof id !== 'string' || known === id || known === null) return
    this.#stores.set(url, known === undefined ? id : null)
    if (known !== undefined) this.#trouble(url, null)
  }

  /** Is a server connected that carries links between members? */
  get links(): boolean {
    return this.#connections.some(({ links }) => links)
  }

  /** Makes one more connection to each server that carries links. The caller closes them. */
  linkSockets(): ServerSocket[] {
    return this.#connections.filter(({ links }) => links).map(({ url }) => this.socket(url))
  }

  /** The addresses of those that are connected and keep the logs of ensembles. */
  get keepers(): readonly string[] {
    return this.#connections.filter(({ keeps }) => keeps).map(({ url }) => url)
  }

  /** The addresses of those that are connected and can retire topics. */
  get retirers(): readonly string[] {
    return this.#connections.filter(({ retires }) => retires).map(({ url }) => url)
  }

  get hasEnded(): boolean {
    return this.#ended
  }

  /** Is the first answer of a server, which says what it offers, still on its way? */
  get greeting(): boolean {
    return this.#connections.some(({ greeting }) => greeting)
  }

  /** The longest of the round trips that were last measured to the servers, in milliseconds. */
  get roundTrip(): number {
    return Math.max(0, ...this.#connections.map(({ roundTrip }) => roundTrip))
  }

  /** Is this page waiting for a server? Then it connects again within seconds. */
  set hurry(hurry: boolean) {
    this.#hurry = hurry
    for (const connection of this.#connections) connection.hurry = hurry
  }

  /** Makes one more connection to this server. The caller closes it. */
  socket(url: string): ServerSocket {
    const socket = this.#parts.connect(url)
    socket.addEventListener?.('close', (end) => {
      const reason = refusalOf(end)
      if (reason === null || this.#refusals.has(reason) || this.status.some(({ refused }) => refused === reason)) return
      this.#refusals.add(reason)
      this.#trouble(url, reason)
    })
    return socket
  }

  /**
   * One more Signaling over the same connections. `join` resolves at once; `onreach` is called when
   * a server is connected.
   */
  signaling(): Signaling {
    return new ServersSignaling(this)
  }

  /** Asks whether this page may found an ensemble. `claim`: 32 random hexadecimal digits. */
  async mayFound(topic: string, claim: string): Promise<Answer> {
    return answerOf(await this.#ask({ type: 'found', topic, claim }, ['grant', 'deny']))
  }

  /**
   * Reports that this page has founded an ensemble, durably. `ensemble`: its mark, 32 hexadecimal
   * digits that the server compares. `claim`: as in `mayFound`; null for an ensemble that this
   * browser already had.
   */
  async confirm(topic: string, claim: string | null, ensemble: string): Promise<Answer> {
    return answerOf(await this.#ask({ type: 'founded', topic, claim, ensemble }, ['confirmed', 'refused']))
  }

  /** Asks one server to retire a topic for the log `next`. Undefined: it must be asked again. */
  async retire(url: string, topic: string, next: string): Promise<Exclude<RetireOutcome, 'failed'> | undefined> {
    const to = this.#connections.find((one) => one.url === url)
    const answer = await this.#ask({ type: 'retire', topic, next, claim: next }, ['retirement'], to)
    return (['retired', 'replaced', 'taken'] as const).find((one) => one === answer?.['outcome'])
  }

  /** Reports that this ensemble exists: now, and again before the server forgets it. */
  report(topic: string, ensemble: string): void {
    this.#known.set(topic, ensemble)
    this.#remind()
  }

  /** Ends all connections for good. */
  end(): void {
    this.#ended = true
    this.#stopReminding()
    for (const connection of this.#connections) connection.end()
    for (const question of [...this.#questions]) question.answer(null)
    this.#topics.clear()
    this.#reached.clear()
  }

  subscribe(topics: readonly string[], receive: Receive, reached: () => void): void {
    for (const topic of topics) {
      const all = this.#topics.get(topic) ?? new Set()
      this.#topics.set(topic, all.add(receive))
    }
    this.#reached.add(reached)
    for (const connection of this.#connections) connection.say({ type: 'subscribe', topics })
  }

  unsubscribe(topics: readonly string[], receive: Receive, reached: () => void): void {
    this.#reached.delete(reached)
    for (const topic of topics) {
      const all = this.#topics.get(topic)
      all?.delete(receive)
      if (all?.size !== 0) continue
      this.#topics.delete(topic)
      for (const connection of this.#connections) connection.say({ type: 'unsubscribe', topics: [topic] })
    }
  }

  publish(topic: string, signal: Envelope): void {
    for (const connection of this.#connections) connection.say({ type: 'publish', topic, signal })
  }

  #opened(connection: ServerConnection, first: boolean): void {
    if (first) this.#firstOpened()
    if (this.#topics.size > 0) connection.say({ type: 'subscribe', topics: [...this.#topics.keys()] })
    if (first && this.#known.size > 0) this.#remind()
    for (const reached of this.#reached) reached()
  }

  #remind(): void {
    if (this.#ended) return
    this.#stopReminding()
    for (const [topic, ensemble] of this.#known) this.#connections[0]?.say({ type: 'founded', topic, ensemble })
    this.#stopReminding = this.#parts.after(REMIND_EVERY, () => this.#remind())
  }

  #received(message: Message, from: ServerConnection): void {
    const { type, topic, claim } = message
    if (type === 'publish') {
      const signal = parseEnvelope(message['signal'])
      if (signal === null || typeof topic !== 'string') return
      for (const receive of this.#topics.get(topic) ?? []) receive(signal)
    } else if (type === 'retired') this.onretired(topic)
    else
      for (const one of [...this.#questions])
        if (one.to === from && one.topic === topic && one.claim === claim && one.types.includes(type))
          one.answer(message)
  }

  #ask(
    message: Message & { readonly topic: string; readonly claim: string | null },
    types: readonly string[],
    to = this.#connections[0],
  ): Promise<Message | null> {
    if (to?.open !== true) return Promise.resolve(null)
    return new Promise((resolve) => {
      const answer = (given: Message | null): void => {
        stop()
        this.#questions.delete(question)
        resolve(given)
      }
      const question: Question = { to, topic: message.topic, claim: message.claim, types, answer }
      const stop = this.#parts.after(ANSWER_WITHIN, () => answer(null))
      this.#questions.add(question)
      to.say(message)
    })
  }
}

function answerOf(message: Message | null): Answer {
  if (message === null) return { kind: 'silence' }
  const { type, lease, reason, retryAfter, ensemble } = message
  if (type === 'grant') return isTime(lease) ? { kind: 'granted', lease } : { kind: 'silence' }
  if (type === 'confirmed') return { kind: type }
  if (type === 'refused') return { kind: type, founded: typeof ensemble === 'string' }
  const wait = isTime(retryAfter) ? Math.min(retryAfter, RETRY_AFTER_MAX) : RETRY_AFTER_MAX
  return { kind: 'denied', reason: typeof reason === 'string' ? reason.slice(0, 20) : '', retryAfter: wait }
}

const isTime = (value: unknown): value is number => typeof value === 'number' && value >= 0

/**
 * One Signaling over all servers. Each replica also subscribes to a topic of its own, so that
 * signals for it go to no other.
 */
class ServersSignaling implements Signaling {
  onreach: (() => void) | null = null
  readonly #servers: SignalServers
  readonly #reached = (): void => this.onreach?.()
  #joined: { readonly topics: readonly [string, string]; readonly receive: Receive } | null = null

  constructor(servers: SignalServers) {
    this.#servers = servers
  }

  async join(topic: string, onSignal: (signal: Envelope) => void, self: ReplicaId): Promise<void> {
    this.leave()
    const topics = [topic, `${topic}/${self}`] as const
    this.#joined = { topics, receive: (signal) => onSignal(signal) }
    this.#servers.subscribe(topics, this.#joined.receive, this.#reached)
  }

  send(signal: Envelope, to?: ReplicaId): void {
    const topic = this.#joined?.topics[0]
    if (topic !== undefined) this.#servers.publish(to === undefined ? topic : `${topic}/${to}`, signal)
  }

  leave(): void {
    if (this.#joined === null) return
    this.#servers.unsubscribe(this.#joined.topics, this.#joined.receive, this.#reached)
    this.#joined = null
  }
}
