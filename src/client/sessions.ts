import { hasCode, KeeperError } from '../base/errors.ts'
import type { CallOptions, ClientState, StateChange, WatchNotice, ZnodeClient } from './api.ts'
import { checkObject } from './arguments.ts'
import { signalOf } from './call-options.ts'
import { Client, type ClientOptions } from './client.ts'
import { type Connector, SessionEndedError } from './frame-pipe.ts'
import { KEY_AUTH } from './key-auth.ts'
import { microtask } from './microtask.ts'
import { StateListeners, uncaught } from './state-listeners.ts'

const READS = /^(exists|get|multiRead|sync|whoAmI)/
const WRITES = /^(create|delete|set|multi$)/

/**
 * A client with one session after another. When a session has expired, a new Client asks for the
 * next one over the same connector, and takes the place of the previous one. Each Client has only
 * one session. So a caller that reads `client` once, and uses it for steps that belong together,
 * never spreads them over two sessions: its calls reject when the session is over.
 *
 * No session follows after `close`, after refused credentials, when the servers have no room for a
 * client that never had a session, or when the connector rejects with `SessionExpired`, because
 * what it connects to has ended for good.
 */
export class Sessions {
  readonly #connector: Connector
  readonly #options: ClientOptions
  readonly #listeners: StateListeners
  #client: Client
  #state: ClientState
  /** No other session follows: the connector has ended for good, or the owner has closed this. */
  #isLast = false

  /** Throws BadArguments. */
  constructor(connector: Connector, options: ClientOptions) {
    this.#options = options
    this.#listeners = new StateListeners(options.onError ?? uncaught)
    this.#connector = async () => {
      try {
        return await connector()
      } catch (error) {
        this.#isLast ||= hasCode(error, 'SessionExpired') && !(error instanceof SessionEndedError)
        throw error
      }
    }
    this.#client = this.#begin(options)
    this.#state = this.#client.state
  }

  /**
   * The client of the present session, or of the one that is asked for: its calls wait. If no other
   * session follows, that of the final one.
   */
  get client(): Client {
    return this.#client
  }

  /**
   * `client`, for calls that stand alone. A page that slept does not know that its session is over.
   * Its first calls then wait for the next session, as those that it makes a moment later.
   *
   * A write rejects all the same if the old session's server may have applied it. It also does if
   * the page had ephemeral nodes. One of them may be a lock, which another page has by now, and the
   * page has not heard yet that it must not write any more.
   */
  readonly calls: ZnodeClient = new Proxy(Object.create(null) as Record<keyof ZnodeClient, unknown>, {
    get: (made, name: keyof ZnodeClient) => {
      if (made[name] !== undefined) return made[name]
      const member: unknown = this.#client[name]
      if (typeof member !== 'function') return member
      const isWrite = WRITES.test(String(name))
      if (!isWrite && !READS.test(String(name))) return member.bind(this.#client)
      made[name] = (...args: unknown[]) => this.#untilAnswered((client) => member.apply(client, args), isWrite)
      return made[name]
    },
  }) as ZnodeClient

  /** Makes a call for `calls`, in the next session if need be. */
  async #untilAnswered<T>(call: (client: Client) => Promise<T>, isWrite: boolean): Promise<T> {
    for (;;) {
      const client = this.#client
      const madeAt = this.#options.clock.now()
      try {
        return await call(client)
      } catch (error) {
        const isOver = client.state === 'lost' && hasCode(error, 'SessionExpired') && error.outcome !== 'unknown'
        if (!isOver || madeAt < client.overSince || (isWrite && client.mayOwnNodes)) throw error
        // `#renew` is called before this goes on.
        await new Promise<void>(microtask)
        if (this.#client === client) throw error
      }
    }
  }

  get state(): ClientState {
    return this.#state
  }

  /**
   * Calls `listener` at each change of `state`, until `signal` aborts. `lost` is followed by
   * `connecting` if another session is asked for.
   */
  onState(listener: (change: StateChange) => void, options: { readonly signal?: AbortSignal } = {}): void {
    this.#listeners.add(listener, signalOf(options))
  }

  /**
   * Resolves when the state is `connected`. Rejects with the error that has ended the session if no
   * other follows, or with Aborted.
   */
  connected(options: CallOptions = {}): Promise<void> {
    return this.#listeners.connected(this.#state, options.signal)
  }

  /** A persistent watch that goes on in the next sessions. See ZnodeClient. */
  async watch(
    path: string,
    options: { readonly recursive?: boolean; readonly signal?: AbortSignal } = {},
  ): Promise<AsyncIterableIterator<WatchNotice>> {
    const lasting = { ...checkObject(options, 'options'), lasting: true }
    return this.#untilAnswered((client) => client.watch(path, lasting), false)
  }

  /** Ends the session; no other follows. Idempotent. */
  async close(reason?: string): Promise<void> {
    this.#isLast = true
    if (this.#state === 'lost') this.#end(new KeeperError('Closed', reason))
    await this.#client.close(reason)
  }

  #begin(options: ClientOptions): Client {
    const client = Client.connect(this.#connector, { ...options, keyAuth: KEY_AUTH })
    client.onState((change) => this.#changed(client, change))
    return client
  }

  #changed(client: Client, change: StateChange): void {
    const isOver = change.state === 'lost' || change.state === 'closed'
    const continues = change.state === 'lost' && !this.#isLast && client.endCode === 'SessionExpired'
    this.#state = change.state
    if (isOver && !continues) this.#end(new KeeperError(client.endCode, change.reason))
    this.#listeners.notify(change)
    // Not at once: a listener may close this object, for example to open another keeper.
    if (continues) microtask(() => this.#renew())
  }

  #renew(): void {
    if (this.#isLast) return
    // The session that was to be continued has ended.
    const { session: _, ...options } = this.#options
    this.#client = this.#begin({ ...options, previous: this.#client })
    this.#state = 'connecting'
    this.#listeners.notify({ state: 'connecting', reason: 'another session is asked for', deadline: null })
  }

  #end(error: KeeperError): void {
    this.#client.endWatches(error)
    this.#listeners.end(error)
  }
}
