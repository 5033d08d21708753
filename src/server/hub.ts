import { swallow } from '../base/debug.ts'
import type { RetireOutcome } from '../base/server-log-protocol.ts'
import type { Access } from './access.ts'
import { Bootstrap, type GrantTerms } from './bootstrap.ts'
import type { IceAnswer } from './ice.ts'
import type { LimitName, Limits } from './limits.ts'
import { type BinaryReceiver, CLOSE, type Line } from './line.ts'
import { SignalLinks } from './links.ts'
import { LogConnection, type OpenedLog } from './log/connection.ts'
import { type LogListing, LogStore } from './log/log-store.ts'
import { MemoryStore } from './memory-store.ts'
import { isKey, parseSignalMessage, type SignalMessage } from './messages.ts'
import type { Peers } from './peers.ts'
import { RateLimit } from './rate-limit.ts'
import { Refusals } from './refusals.ts'
import type { Store } from './store.ts'
import { Topics } from './topics.ts'

export interface HubOptions {
  readonly limits: Limits
  /** The timeouts and limits for deciding which page may create ("found") an ensemble. */
  readonly founding: GrantTerms
  /**
   * True if the store knows every existing ensemble. Otherwise no page may create one for a while
   * after startup, so that members can first report those that exist.
   */
  readonly isComplete: boolean
  /**
   * True if this server stores logs. Until `open` has provided the log store, pages that ask for a
   * log are told that the store has failed.
   */
  readonly keepsLogs: boolean
  readonly notice: (message: string) => void
}

export interface HubStores {
  /** Records which topics have an ensemble. */
  readonly marks: Store
  readonly logs: Store | null
  /**
   * A random id of the log store, by which pages detect two different stores behind one address.
   */
  readonly id: string | null
  /** The other processes that share these stores, or null if there can be none. */
  readonly peers: Peers | null
  /** True if the log store may have lost earlier writes. */
  readonly wasDamaged?: boolean
  /** True if the service has no downtime although its processes come and go, as on Cloudflare. */
  readonly alwaysOn?: boolean
}

/** The state of a connection that a host must save in order to resume it in another process. */
export type ClientState =
  | { readonly role: 'signals'; readonly topics: readonly string[] }
  | { readonly role: 'link' }
  | ({ readonly role: 'log' } & OpenedLog)

/** The hub's side of a connection. The host calls it with the socket's events. */
export interface HubClient {
  received(data: string | Uint8Array): void
  closed(): void
  /** Resolves with the connection's state, once the messages so far have taken effect. */
  state(): Promise<ClientState>
}

interface Client {
  readonly line: Line
  readonly access: Access
  readonly ice: () => Promise<IceAnswer>
  readonly messages: RateLimit
  readonly bytes: RateLimit
  /**
   * The handler of a connection that now carries a relayed link or a stored log. Null while the
   * connection carries signaling messages.
   */
  receiver: BinaryReceiver | null
  /** True once the hub has closed ("cut") the connection for a bad message or an exceeded limit. */
  isCut: boolean
}

const BURST_SECONDS = 10

/**
 * The core of the signaling server; its host (Node or Cloudflare) supplies the sockets and stores.
 *
 * The hub introduces pages to each other with the y-webrtc signaling protocol (subscribe,
 * unsubscribe, publish, ping). It does not inspect published messages, or echo them to their
 * sender. It passes other requests on: creating an ensemble (`found`, `founded`) to Bootstrap,
 * relayed connections between pages (`link`) to SignalLinks, and stored logs (`keep`) to LogStore.
 * It has no periodic timer, so the host calls `maintain`.
 *
 * The pages of an ensemble share a topic, which is derived from their secret. When they change the
 * secret, they *retire* the topic: its subscribers are dropped, and its logs are fenced (made
 * read-only) or deleted. `next` is then the id of the log that succeeds them.
 */
export class Hub {
  readonly #options: HubOptions
  readonly #topics: Topics<Client>
  /** Null if this server relays no links. */
  readonly #links: SignalLinks | null
  #stores: HubStores | null = null
  readonly refusals: Refusals
  readonly bootstrap: Bootstrap
  /** Null if this server stores no logs, or its store is not open yet. */
  logs: LogStore | null = null
  readonly counts = { published: 0, granted: 0, cut: 0 }

  constructor(options: HubOptions) {
    const { limits, founding, isComplete, notice } = options
    this.#options = options
    this.refusals = new Refusals(notice)
    this.#topics = new Topics(limits)
    this.bootstrap = new Bootstrap(founding, this.refusals, isComplete)
    this.#links = limits.linkBytesPerSecond === 0 ? null : new SignalLinks(limits.linkBytesPerSecond, this.refusals)
  }

  /** Reads the stores, and uses them from then on. If this rejects, it may be called again. */
  async open(stores: HubStores): Promise<void> {
    const { limits, notice } = this.#options
    const quotas = { perEnsemble: limits.keepBytesPerEnsemble, inAll: limits.keepBytes }
    const logs =
      stores.logs && (await LogStore.over(stores.logs, quotas, { ...stores, notice, refusals: this.refusals }))
    await this.bootstrap.open(stores.marks, stores.alwaysOn)
    this.logs = logs
    this.#stores = stores
    if (stores.peers === null) return
    this.#links?.detectSplits(stores.peers)
    stores.peers.listen((message) => {
      if (message.type === 'publish') this.#deliver(message.topic, message.text, null)
      // Fence the topic's logs here too: a page that keeps writing to this process could otherwise
      // win every compare-and-swap against the process that is retiring the topic.
      else if (message.type === 'retired') this.#endTopic(message.topic, message.next).catch(swallow())
    })
  }

  get topics(): number {
    return this.#topics.size
  }

  get links(): number {
    return this.#links?.open ?? 0
  }

  get relayedBytes(): number {
    return this.#links?.relayedBytes ?? 0
  }

  /**
   * The reply to a page's ping. It lists this server's features: `links` if it relays links,
   * `keeps` if it stores logs, `retires` if it can retire topics, and `ice`: it answers that message.
   */
  get pong(): string {
    const keeps = this.#options.keepsLogs && { keeps: true, store: this.#stores?.id ?? undefined }
    // Retiring a topic is offered only if the record of it survives a restart.
    const isDurable = this.#options.keepsLogs || (this.#stores !== null && !(this.#stores.marks instanceof MemoryStore))
    return JSON.stringify({
      type: 'pong',
      links: this.#links !== null,
      ice: true,
      ...keeps,
      ...(isDurable && { retires: true }),
    })
  }

  /** Deletes expired data. It may be called often, because each step runs only when it is due. */
  async maintain(): Promise<void> {
    await this.bootstrap.sweep()
    await this.logs?.recount()
    await this.logs?.deleteUnvisited(this.#options.limits.keepDays)
  }

  /**
   * Deletes the matching logs, and forgets their ensembles. Resolves when they are purged from the
   * disk.
   */
  async delete(applies: (log: LogListing) => boolean): Promise<readonly LogListing[]> {
    return this.logs?.delete(applies, (topic, ensemble) => this.bootstrap.forget(topic, ensemble)) ?? []
  }

  /**
   * Serves a connection. `ice` returns its ICE servers, and `resumed` is its saved state from an
   * earlier process, if any.
   */
  connect(line: Line, access: Access, ice: () => Promise<IceAnswer>, resumed?: ClientState): HubClient {
    const { messagesPerSecond, signalBytesPerSecond } = this.#options.limits
    const bucket = (rate: number): RateLimit => new RateLimit(rate, rate * BURST_SECONDS, performance.now())
    const [messages, bytes] = [bucket(messagesPerSecond), bucket(signalBytesPerSecond)]
    const client: Client = { line, access, ice, messages, bytes, receiver: null, isCut: false }
    if (resumed?.role === 'signals') this.#subscribe(client, resumed.topics)
    else if (resumed?.role === 'log') this.#openLog(client, resumed, true)
    // A relayed link is not resumed. The host only suspends idle connections, and a link in use is
    // never idle that long, so both ends must have abandoned this one.
    else if (resumed?.role === 'link') line.close(CLOSE.normal, 'the link was idle')
    return {
      received: (data) => this.#received(client, data),
      closed: () => {
        this.#topics.leave(client)
        client.receiver?.closed()
      },
      state: async () => {
        const { receiver } = client
        if (receiver instanceof LogConnection) return { role: 'log', ...(await receiver.opened()) }
        return receiver === null ? { role: 'signals', topics: this.#topics.of(client) } : { role: 'link' }
      },
    }
  }

  #received(client: Client, data: string | Uint8Array): void {
    if (client.isCut) return
    if (client.receiver !== null) {
      if (typeof data === 'string' || !client.receiver.pass(data)) this.#cutForBadData(client, 'a link')
      return
    }
    const now = performance.now()
    if (data.length > this.#options.limits.messageBytesMax)
      return this.#cutAtLimit(client, 'messageBytesMax', 'too large a message', CLOSE.tooLarge)
    if (!client.messages.take(1, now)) return this.#cutAtLimit(client, 'messagesPerSecond', 'rate limit exceeded')
    if (!client.bytes.take(data.length, now))
      return this.#cutAtLimit(client, 'signalBytesPerSecond', 'rate limit exceeded')
    const message = typeof data === 'string' ? parseSignalMessage(data) : null
    if (message === null) return this.#cutForBadData(client, 'this protocol')
    this.#handle(client, message, data as string)
  }

  #handle(client: Client, message: SignalMessage, text: string): void {
    switch (message.type) {
      case 'subscribe':
        return this.#subscribe(client, message.topics)
      case 'unsubscribe':
        for (const topic of message.topics) this.#topics.unsubscribe(client, topic)
        return
      case 'publish':
        this.counts.published += 1
        this.#stores?.peers?.send({ type: 'publish', topic: message.topic, text })
        return this.#deliver(message.topic, text, client)
      case 'ping':
        return this.#send(client, message.links ? this.pong : '{"type":"pong"}')
      case 'ice':
        void client.ice().then((answer) => this.#send(client, JSON.stringify({ type: 'ice', ...answer })))
        return
      case 'link':
        this.#topics.leave(client)
        client.receiver = this.#links?.join(message.id, client.line) ?? null
        return
      case 'keep':
        return this.#openLog(client, { ...message, browser: null }, false)
      case 'found':
      case 'founded':
        void this.#grant(client, message)
        return
      case 'retire':
        void this.#retire(client, message)
        return
      case 'other':
        return
    }
  }

  #subscribe(client: Client, topics: readonly string[]): void {
    for (const topic of topics) {
      const limit = this.#topics.subscribe(client, topic)
      if (limit !== null) return this.#cutAtLimit(client, limit, 'too many topics')
      // If the topic has been retired, notify the page and unsubscribe it. Only a topic that is
      // derived from a secret (`isKey`) can be retired.
      if (!isKey(topic)) continue
      this.bootstrap.successorOf(topic).then(
        (next) => next !== null && this.#dismiss(topic),
        // The store reports its own failure. Missing a retirement here is safe, because the topic's
        // logs are fenced separately, and safety does not depend on signaling messages.
        () => undefined,
      )
    }
  }

  async #retire(client: Client, { topic, next }: Extract<SignalMessage, { readonly type: 'retire' }>): Promise<void> {
    // Only the first request to retire a topic takes effect. `first` is the `next` of that request,
    // or null on a failure. The outcome `taken` means that another device changed the secret first.
    const first = await this.bootstrap.retire(topic, next)
    if (first === next) this.#stores?.peers?.send({ type: 'retired', topic, next })
    let outcome: RetireOutcome = first === null ? 'failed' : 'taken'
    // Reply only once no process can append to the topic's logs.
    if (first === next) outcome = await this.#endTopic(topic, next).catch((): RetireOutcome => 'failed')
    this.#send(client, JSON.stringify({ type: 'retirement', topic, claim: next, outcome }))
  }

  async #endTopic(topic: string, next: string): Promise<RetireOutcome> {
    this.#dismiss(topic)
    return (await this.logs?.retire(topic, next)) ?? 'retired'
  }

  /**
   * Notifies and unsubscribes the subscribers of a topic that was retired by a change of the
   * secret.
   */
  #dismiss(topic: string): void {
    for (const client of [...this.#topics.subscribers(topic)]) {
      this.#topics.unsubscribe(client, topic)
      this.#send(client, JSON.stringify({ type: 'retired', topic }))
    }
  }

  #deliver(topic: string, text: string, from: Client | null): void {
    for (const client of this.#topics.subscribers(topic)) if (client !== from) this.#send(client, text)
  }

  #openLog(client: Client, log: OpenedLog, isResumed: boolean): void {
    const { keepsLogs, limits } = this.#options
    this.#topics.leave(client)
    if (this.logs !== null) {
      const successor = (): Promise<string | null> => this.bootstrap.successorOf(log.topic)
      const parts = { bytesPerSecond: limits.logBytesPerSecond, access: client.access, isResumed, successor }
      client.receiver = new LogConnection(this.logs, client.line, log, parts)
    } else if (keepsLogs) {
      this.refusals.count('storeFailed')
      client.line.send('{"type":"refused","reason":"failed"}')
      client.line.close(CLOSE.normal, 'failed')
    } else this.#cut(client, CLOSE.tryLater, 'this server keeps nothing')
  }

  async #grant(client: Client, message: Extract<SignalMessage, { readonly type: 'found' | 'founded' }>): Promise<void> {
    const { topic, claim } = message
    const answer =
      message.type === 'found'
        ? await this.bootstrap.found(topic, message.claim)
        : await this.bootstrap.founded(topic, message.ensemble, claim)
    if (answer.type === 'grant') this.counts.granted += 1
    this.#send(client, JSON.stringify({ ...answer, topic, claim }))
  }

  #send(client: Client, text: string): void {
    if (client.isCut) return
    if (client.line.unsentBytes() <= this.#options.limits.unsentBytesMax) client.line.send(text)
    else this.#cutAtLimit(client, 'unsentBytesMax', 'it does not read its messages')
  }

  #cutAtLimit(client: Client, limit: LimitName, reason: string, code: number = CLOSE.overLimit): void {
    this.refusals.atLimit(limit, `A connection was closed: ${reason}; the limit is ${this.#options.limits[limit]}`)
    this.#cut(client, code, reason)
  }

  #cutForBadData(client: Client, expected: string): void {
    this.refusals.count('badMessage')
    this.#cut(client, CLOSE.badData, `not a message of ${expected}`)
  }

  #cut(client: Client, code: number, reason: string): void {
    client.isCut = true
    this.counts.cut += 1
    this.#topics.leave(client)
    client.line.close(code, reason)
  }
}
