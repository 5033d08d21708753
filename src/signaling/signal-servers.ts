import type { ParsedIceServer } from '../base/ice-servers.ts'
import type { ReplicaId } from '../base/ids.ts'
import type { RetireOutcome } from '../base/server-log-protocol.ts'
import { ADDRESSES_MAX } from './announced-ice.ts'
import { parseEnvelope } from './parse-signal.ts'
import { type ConnectionParts, refusalOf, ServerConnection, type ServerSocket } from './server-connection.ts'
import type { Envelope } from './signal.ts'
import type { Signaling } from './signaling.ts'

/** A message to or from a server. */
type Message = { readonly [field: string]: unknown }

/** A signaling server's answer to a page that wants to create ("found") an ensemble. */
export type Answer =
  /** The page may create it, and must confirm that within `lease` milliseconds. */
  | { readonly kind: 'granted'; readonly lease: number }
  /**
   * The page should retry after `retryAfter` milliseconds. `reason` is `young` (the server has just
   * started), `leased` (another page is creating it), `founded` (it exists), or `full` (the server
   * cannot remember another ensemble).
   */
  | { readonly kind: 'denied'; readonly reason: string; readonly retryAfter: number }
  | { readonly kind: 'confirmed' }
  /**
   * The confirmation failed. If `founded` is true, another ensemble exists. Otherwise the lease has
   * expired, or the server cannot remember this ensemble.
   */
  | { readonly kind: 'refused'; readonly founded: boolean }
  /** There is no connection, the request timed out, or the server does not support it. */
  | { readonly kind: 'silence' }

export interface ServerStatus {
  readonly url: string
  readonly open: boolean
  readonly connecting: boolean
  /** Why the server refuses this page. Null if it accepts it, or has not answered. */
  readonly refused: string | null
  /**
   * Set if different databases for stored logs have answered at this address, which is a
   * misconfiguration.
   */
  readonly hasTwoStores?: true
}

/**
 * Reports that a server refuses this page for `reason`. A null reason reports
 * `ServerStatus.hasTwoStores` instead.
 */
export type ServerTrouble = (url: string, reason: string | null) => void

/** Called for each signal, once per server that delivers it. */
type Receive = (signal: Envelope) => void

/**
 * A request that waits for its answer. The answer must come from `to`, repeat `topic` and `claim`
 * (the id of the attempt), and have one of `types`.
 */
interface Question {
  readonly to: ServerConnection | undefined
  readonly topic: string
  readonly claim: string | null
  readonly types: readonly unknown[]
  /** Called with the answer, or with null on timeout or shutdown. */
  readonly answer: (answer: Message | null) => void
}

// Times in milliseconds.
const ANSWER_WITHIN = 3000
const RETRY_AFTER_MAX = 60_000
/**
 * How often the server that decides on creating ensembles is reminded that an ensemble exists. It
 * forgets an ensemble after a week without a reminder, and a page may be open for longer.
 */
const REMIND_EVERY = 3_600_000

/**
 * A page's connections to its signaling servers, which are all used concurrently. Pages exchange
 * signals (announcements and connection offers) by publishing them to a topic, a channel name that
 * the pages of one ensemble share. The protocol is that of y-webrtc, with these extensions:
 * - A server decides which page may create ("found") an ensemble. Only the first server in sorted
 *   order is asked that, so that all pages ask the same one.
 * - A server retires a topic, which closes it, when the ensemble's secret changes.
 * - A server announces STUN and TURN servers.
 * - Over additional sockets, a server may store an ensemble's encrypted log, and relay links
 *   between pages that cannot connect directly.
 */
export class SignalServers {
  #connections: readonly ServerConnection[] = []
  readonly #parts: ConnectionParts
  readonly #trouble: ServerTrouble
  /**
   * The id of the log store (the database or folder) that has answered at each address, or null if
   * several have. That is a misconfiguration, because pages would then see different logs.
   */
  readonly #stores = new Map<string, string | null>()
  /** The reasons why additional sockets were refused. Each is reported once. */
  readonly #refusals = new Set<string>()
  #hurry = false
  /** The local subscribers of each topic. */
  readonly #topics = new Map<string, Set<Receive>>()
  /** The subscribers' callbacks for when a server has connected or reconnected. */
  readonly #reached = new Set<() => void>()
  readonly #questions = new Set<Question>()
  /**
   * The fingerprints (hashed ids) of ensembles that exist, by topic. The first server gets them
   * after each reconnection, and every `REMIND_EVERY`.
   */
  readonly #known = new Map<string, string>()
  #stopReminding: () => void = () => {}
  #ended = false
  #firstOpened: () => void = () => {}
  /** Called when a server reports that a change of the secret has retired a topic of this page. */
  onretired: (topic: unknown) => void = () => {}
  /**
   * Resolves when the first server in sorted order, which decides on creation, is connected. That
   * may never happen.
   */
  readonly firstOpen = new Promise<void>((resolve) => {
    this.#firstOpened = resolve
  })

  /** `urls` are `ws:` or `wss:` addresses. If there are none yet, pass them to `start` later. */
  constructor(urls: readonly string[], parts: ConnectionParts, trouble: ServerTrouble = () => undefined) {
    this.#parts = parts
    this.#trouble = trouble
    this.start(urls)
  }

  /** Connects to these servers. `#connections[0]` is then the one that decides on creation. */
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

  /** Records the id of a server's log store, and reports if it changes. */
  metStore(url: string, id: unknown): void {
    const known = this.#stores.get(url)
    if (typeof id !== 'string' || known === id || known === null) return
    this.#stores.set(url, known === undefined ? id : null)
    if (known !== undefined) this.#trouble(url, null)
  }

  /**
   * Returns the STUN and TURN servers that the signaling servers announce, or a promise while none
   * is known and an answer is on its way. The promise never rejects.
   */
  iceServers(): readonly ParsedIceServer[] | Promise<readonly ParsedIceServer[]> {
    const known = (): ParsedIceServer[] => this.#connections.flatMap(({ ice }) => ice.servers).slice(0, ADDRESSES_MAX)
    const pending = this.#connections.flatMap(({ ice }) => ice.pending ?? [])
    return pending.length === 0 || known().length > 0 ? known() : Promise.all(pending).then(known)
  }

  /** Replaces the connections that do not answer promptly, as after a change of address. */
  check(): void {
    for (const connection of this.#connections) connection.check()
  }

  /** Replaces all connections, because the device is in another network. */
  readonly reconnect = (): void => {
    for (const connection of this.#connections) connection.reconnect()
  }

  /** Returns when this page has last connected to this server, in monotonic milliseconds. */
  openedAt(url: string): number {
    return this.#connections.find((one) => one.url === url)?.openedAt ?? Number.NEGATIVE_INFINITY
  }

  /** True if a connected server relays links between members. */
  get links(): boolean {
    return this.#connections.some(({ links }) => links)
  }

  /** Opens an additional socket to each server that relays links. The caller closes them. */
  linkSockets(): ServerSocket[] {
    return this.#connections.filter(({ links }) => links).map(({ url }) => this.socket(url))
  }

  /** The addresses of the connected servers that store the logs of ensembles. */
  get keepers(): readonly string[] {
    return this.#connections.filter(({ keeps }) => keeps).map(({ url }) => url)
  }

  /** The addresses of the connected servers that can retire topics. */
  get retirers(): readonly string[] {
    return this.#connections.filter(({ retires }) => retires).map(({ url }) => url)
  }

  get hasEnded(): boolean {
    return this.#ended
  }

  /** True while a server's first answer, which lists its features, is still expected. */
  get greeting(): boolean {
    return this.#connections.some(({ greeting }) => greeting)
  }

  /** The longest of the round trips that were last measured to the servers, in milliseconds. */
  get roundTrip(): number {
    return Math.max(0, ...this.#connections.map(({ roundTrip }) => roundTrip))
  }

  /**
   * Set this to true while this page cannot write without a signaling server. Lost connections are
   * then retried within seconds.
   */
  set hurry(hurry: boolean) {
    this.#hurry = hurry
    for (const connection of this.#connections) connection.hurry = hurry
  }

  /** Opens an additional socket to this server. The caller closes it. */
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
   * Creates a Signaling over these connections. Its `join` resolves immediately, and `onreach` is
   * called whenever a server connects.
   */
  signaling(): Signaling {
    return new ServersSignaling(this)
  }

  /** Asks whether this page may create an ensemble. `claim` is 32 random hexadecimal digits. */
  async mayFound(topic: string, claim: string): Promise<Answer> {
    return answerOf(await this.#ask({ type: 'found', topic, claim }, ['grant', 'deny']))
  }

  /**
   * Confirms that this page has durably created an ensemble. `ensemble` is the hash of its id, 32
   * hexadecimal digits that the server compares. `claim` is the one passed to `mayFound`, or null
   * for an ensemble that this browser already had.
   */
  async confirm(topic: string, claim: string | null, ensemble: string): Promise<Answer> {
    return answerOf(await this.#ask({ type: 'founded', topic, claim, ensemble }, ['confirmed', 'refused']))
  }

  /**
   * Asks one server to retire a topic. `next` is the id of the log that the ensemble has under its
   * new secret. Resolves with `retired` if the server has made the topic's logs read-only, or with
   * `replaced` if it has deleted them. Resolves with `taken` if another device changed the secret
   * first, and with undefined if the request must be retried.
   */
  async retire(url: string, topic: string, next: string): Promise<Exclude<RetireOutcome, 'failed'> | undefined> {
    const to = this.#connections.find((one) => one.url === url)
    const answer = await this.#ask({ type: 'retire', topic, next, claim: next }, ['retirement'], to)
    return (['retired', 'replaced', 'taken'] as const).find((one) => one === answer?.['outcome'])
  }

  /**
   * Reports that this ensemble exists, now and periodically, so that the server does not forget it.
   */
  report(topic: string, ensemble: string): void {
    this.#known.set(topic, ensemble)
    this.#remind()
  }

  /** Closes all connections permanently. */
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

  /**
   * Sends a request, by default to the first server. Resolves with its answer, which has one of
   * `types`, or with null if there is no connection or no answer in time.
   */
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
 * A Signaling over all servers. Each replica also subscribes to a topic of its own, so that signals
 * addressed to it reach no other replica.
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
