import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { SessionId } from '../../base/ids.ts'
import { PendingCalls } from '../../base/pending-calls.ts'
import { TO_ONE_BYTES_MAX } from '../../channels/limits.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Calls, Functions } from '../../recipes/calls.ts'
import type { ServiceInstance } from '../../recipes/services.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import { type Call, type CallMessage, failureOf, textOnly, thrownBy } from './call-messages.ts'
import type { ChannelUser } from './channel.ts'
import type { RelayConnection } from './relay-connection.ts'
import type { SharedSubscription } from './subscription.ts'
import { decodeValue, encodeValue } from './values.ts'

/**
 * The name of the internal channel that carries RPC. It cannot collide with an application's
 * channel, because their names start with a slash.
 */
const LINE = 'calls'

/**
 * How long an aborted function may take to respond, for example with a partial result, in
 * milliseconds. After that, the call rejects with the signal's reason.
 */
const ABORT_GRACE = 1000

type Remote = (...args: unknown[]) => Promise<unknown>

/**
 * RPC between pages, for `keeper.services`: calls functions of other pages, and runs the functions
 * that this page offers. Names are looked up in the Map that was passed to `offer`, so a caller can
 * reach nothing else in the page.
 *
 * Pages are identified by their session ids. Messages may be lost. After a possible loss, the
 * called page sends `recheck`, the caller lists the calls that it is `waiting` for, and those that
 * are not running fail with ConnectionLoss. Calls are never resent.
 */
export class RemoteCalls implements Calls, ChannelUser {
  /** Null for a client of ZooKeeper servers, which do not forward calls. */
  readonly #connection: RelayConnection | null
  /** This page's subscription to the RPC channel. Its `others` are the pages that can be called. */
  readonly #line: SharedSubscription | null
  readonly #offers = new Map<string, Functions>()
  /** This page's outgoing calls that await a response, by call number. */
  readonly #pending = new PendingCalls<unknown, { readonly page: SessionId }>()
  /**
   * The incoming calls that are running, keyed by caller and call number. Each has the controllers
   * of its AbortSignal arguments, by position.
   */
  readonly #running = new Map<string, ReadonlyMap<number, AbortController>>()
  /** The pending `get` calls, which are woken when the list of other pages may have changed. */
  readonly #waits = new Set<WakeSignal>()
  /** The sessions under which this page has called itself. A call may outlive its session. */
  readonly #ownSessions = new Set<SessionId>()
  #hasOffered = false
  /** Keeps the messages of this page to itself in order. */
  #loopback: Promise<void> = Promise.resolve()

  constructor(connection: RelayConnection | null) {
    this.#connection = connection
    this.#line = connection?.open(LINE) ?? null
    this.#line?.enter(this)
  }

  /**
   * Makes `functions` callable under a service instance's id. Returns a function that undoes it.
   */
  offer(id: string, functions: Functions): () => void {
    this.#offers.set(id, functions)
    this.#hasOffered = true
    return () => {
      if (this.#offers.get(id) === functions) this.#offers.delete(id)
    }
  }

  /**
   * Waits for a usable instance of a service, picks one at random, and resolves with its client
   * object. `watch` yields the registered instances whenever they change.
   */
  async get(
    service: string,
    watch: (signal: AbortSignal) => AsyncIterable<readonly ServiceInstance[]>,
    signal: AbortSignal,
  ): Promise<unknown> {
    const stop = new AbortController()
    const changed = new WakeSignal()
    let offers: readonly ServiceInstance[] = []
    const follow = async (): Promise<never> => {
      for await (const list of watch(stop.signal)) {
        offers = list
        changed.wake()
      }
      throw new KeeperError('Closed')
    }
    const choose = async (): Promise<unknown> => {
      for (;;) {
        const found = offers.filter((one) => this.#canServe(one))
        const chosen = found[Math.floor(Math.random() * found.length)]
        if (chosen !== undefined) return this.#objectOf(service, chosen)
        await changed.wait()
      }
    }
    this.#waits.add(changed)
    const ended = follow()
    ended.catch(swallow())
    try {
      return await unlessAborted(Promise.race([choose(), ended]), signal)
    } finally {
      this.#waits.delete(changed)
      stop.abort()
    }
  }

  /** Handles an event of the RPC channel. */
  tell(event: Parameters<ChannelUser['tell']>[0], about: object): void {
    const { data, from, page } = about as { data: CallMessage; from: SessionId; page: SessionId }
    if (event === 'message') return this.#received(data, from)
    if (event === 'leave') return this.#left(page)
    // `join` is also emitted for a page that rejoins after messages were lost. That page may not
    // know of the loss, so ask it to check its pending calls.
    if (event === 'join' && this.#hasOffered) this.#notify(page, { kind: 'recheck' })
    // An unreadable message may have been a call or a response, from any page. So check the pending
    // calls with every page, in both directions.
    for (const other of event === 'messageerror' ? (this.#line?.others ?? []) : []) {
      this.#notify(other.page, { kind: 'recheck' })
      this.#received({ kind: 'recheck' }, other.page)
    }
    for (const changed of this.#waits) changed.wake()
  }

  /**
   * True if the instance is usable. A service's znode may appear before its page joins the RPC
   * channel, and may remain for a while after the page has left.
   */
  #canServe({ session, functions }: ServiceInstance): boolean {
    return functions === undefined || this.#line === null || this.#isHere(session)
  }

  #isHere(page: SessionId): boolean {
    return page === this.#line?.session || this.#line?.others.some((other) => other.page === page) === true
  }

  /** Returns an instance's client object: its plain data, plus a stub for each function. */
  #objectOf(service: string, { id, session, payload, functions }: ServiceInstance): unknown {
    if (functions === undefined) return payload
    const remote = (name: string): Remote => {
      return (...args) => this.#call(session, `${service}/${id}`, name, args)
    }
    return { ...(payload as object), ...Object.fromEntries(functions.map((name) => [name, remote(name)])) }
  }

  /**
   * Calls a function of another page, and settles with its response. AbortSignals cannot be sent,
   * so the call lists their positions, and an `abort` message follows if one aborts.
   */
  async #call(page: SessionId, id: string, name: string, args: readonly unknown[]): Promise<unknown> {
    const connection = this.#connection
    if (connection === null) throw new KeeperError('Unsupported', NO_CALLS)
    if (!this.#isHere(page)) throw gone()
    if (page === connection.session) this.#ownSessions.add(page)
    const signals = args.flatMap((arg, at) => (arg instanceof AbortSignal ? [at] : []))
    const sent = args.map((arg) => (arg instanceof AbortSignal ? null : arg))
    const over = new AbortController()
    try {
      return await this.#pending.start({ page }, (call) => {
        const reject = (error: unknown): void => this.#pending.take(call)?.reject(error)
        this.#post(page, { kind: 'call', call, id, name, args: sent, signals }).catch(reject)
        for (const at of signals) {
          const signal = args[at] as AbortSignal
          const abort = (): void => {
            const message = { kind: 'abort', call, signal: at, reason: signal.reason } as const
            this.#post(page, message).catch(() => this.#notify(page, { ...message, reason: textOnly(signal.reason) }))
            // Reject after a grace period. `after` starts the timer now and returns a function that
            // cancels it. That function is the listener, so the timer is cancelled when the call
            // ends.
            over.signal.addEventListener(
              'abort',
              connection.clock.after(ABORT_GRACE, () => reject(signal.reason)),
            )
          }
          if (signal.aborted) abort()
          else signal.addEventListener('abort', abort, { signal: over.signal })
        }
      })
    } finally {
      over.abort()
    }
  }

  /**
   * Queues a message behind all earlier ones. Rejects if it cannot be encoded. A message from this
   * page to itself is encoded and decoded too, so that a call behaves the same whichever page
   * offers the service.
   */
  async #post(to: SessionId, message: CallMessage): Promise<void> {
    const content = encodeValue('data', message, TO_ONE_BYTES_MAX)
    if (this.#ownSessions.has(to)) {
      const read = Promise.all([content, this.#loopback]).then(([bytes]) => {
        this.#received(decodeValue(bytes) as CallMessage, to)
      })
      this.#loopback = Promise.allSettled([read, this.#loopback]).then(() => undefined)
      return read
    }
    this.#line?.send(this, content, to)
    await content
  }

  /**
   * Sends a message that is known to be encodable. That fails only if the keeper is closed, and
   * then the other pages see this one leave.
   */
  #notify(to: SessionId, message: CallMessage): void {
    this.#post(to, message).catch(swallow())
  }

  #received(message: CallMessage, from: SessionId): void {
    switch (message.kind) {
      case 'call':
        return void this.#run(message, from)
      case 'abort':
        return this.#running.get(`${from} ${message.call}`)?.get(message.signal)?.abort(message.reason)
      case 'recheck': {
        const calls = [...this.#pending.all].flatMap(([call, { page }]) => (page === from ? [call] : []))
        if (calls.length > 0) this.#notify(from, { kind: 'waiting', calls })
        return
      }
      case 'waiting':
        // Send a failure for each listed call that is not running. If such a call has just
        // finished, the caller receives its real response first, and ignores the failure.
        for (const call of message.calls)
          if (!this.#running.has(`${from} ${call}`)) this.#notify(from, failureOf(call, gone()))
        return
      case 'result':
      case 'error': {
        const pending = this.#pending.all.get(message.call)
        // Only the page that was called can answer.
        if (pending?.page !== from) return
        this.#pending.take(message.call)
        return message.kind === 'result' ? pending.resolve(message.value) : pending.reject(thrownBy(message))
      }
    }
  }

  #offered(id: string, name: string): (...args: never[]) => unknown {
    const called = this.#offers.get(id)?.get(name)
    if (called === undefined) throw new KeeperError('NoNode', `The page does not offer the function ${name} any more.`)
    return called
  }

  /**
   * Runs an incoming call, and responds with its result or error. An error that cannot be encoded
   * is reduced to its name and message.
   */
  async #run({ call, id, name, args, signals }: Call, from: SessionId): Promise<void> {
    const controllers = new Map(signals.map((at) => [at, new AbortController()]))
    const given = args.map((arg, at) => controllers.get(at)?.signal ?? arg)
    this.#running.set(`${from} ${call}`, controllers)
    try {
      const value = await this.#offered(id, name)(...(given as never[]))
      await this.#post(from, { kind: 'result', call, value })
    } catch (error) {
      const failure = failureOf(call, error)
      await this.#post(from, failure).catch(() => this.#notify(from, { ...failure, error: textOnly(error) }))
    } finally {
      this.#running.delete(`${from} ${call}`)
    }
  }

  /**
   * Rejects the calls to a page that has left, and aborts the calls from it. A loss of messages
   * also appears as a `leave`, followed immediately by a `join`. The calls must fail then too,
   * because their responses may have been lost.
   */
  #left(page: SessionId): void {
    for (const [call, pending] of this.#pending.all) if (pending.page === page) this.#pending.take(call)?.reject(gone())
    for (const [key, controllers] of this.#running)
      if (key.startsWith(`${page} `)) for (const controller of controllers.values()) controller.abort(gone())
  }
}

const gone = (): KeeperError =>
  new KeeperError('ConnectionLoss', 'The page that offers this service is gone, or its answer may be lost.')

const NO_CALLS = 'A client of ZooKeeper servers cannot call other pages: use the role member or client.'
