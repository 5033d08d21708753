import { KeeperError } from '../../base/errors.ts'
import type { SessionId } from '../../base/ids.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Calls, Functions } from '../../recipes/calls.ts'
import type { ServiceInstance } from '../../recipes/services.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { ChannelUser } from './channel.ts'
import type { RelayConnection } from './relay-connection.ts'
import type { SharedSubscription } from './subscription.ts'

/** The name of the line on which pages call each other. Those of channels begin with a slash. */
const LINE = 'calls'

interface Call {
  readonly kind: 'call'
  /** The caller's number for it. */
  readonly call: number
  /** The offer. */
  readonly id: string
  readonly name: string
  readonly args: readonly unknown[]
  /** The positions of AbortSignals among the arguments. */
  readonly signals: readonly number[]
}

/** What pages say to each other on that line. */
type CallMessage =
  | Call
  | { readonly kind: 'abort'; readonly call: number; readonly signal: number; readonly reason: unknown }
  | { readonly kind: 'result'; readonly call: number; readonly value: unknown }
  /** `code`: that of a KeeperError. */
  | {
      readonly kind: 'error'
      readonly call: number
      readonly error: unknown
      readonly code: KeeperError['code'] | null
    }

interface Pending {
  readonly page: SessionId
  readonly resolve: (value: unknown) => void
  readonly reject: (error: unknown) => void
}

type Remote = (...args: unknown[]) => Promise<unknown>

/**
 * Calls functions of other pages, and lets them call those that this page offers. Names are looked
 * up in the Map that was given to `offer`, so a caller reaches nothing else of the page.
 */
export class RemoteCalls implements Calls, ChannelUser {
  /** Null where ZooKeeper servers serve the page. */
  readonly #line: SharedSubscription | null
  readonly #offers = new Map<string, Functions>()
  /** Calls of this page that wait for their answers. */
  readonly #pending = new Map<number, Pending>()
  /** The signals of calls that run here, by page, call and position. */
  readonly #signals = new Map<string, AbortController>()
  /** Rung when other pages appear or leave. */
  readonly #waits = new Set<WakeSignal>()
  #next = 1

  constructor(connection: RelayConnection | null) {
    this.#line = connection?.open(LINE, this) ?? null
  }

  offer(id: string, functions: Functions): () => void {
    this.#offers.set(id, functions)
    return () => {
      if (this.#offers.get(id) === functions) this.#offers.delete(id)
    }
  }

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
    ended.catch(() => undefined)
    try {
      return await unlessAborted(Promise.race([choose(), ended]), signal)
    } finally {
      this.#waits.delete(changed)
      stop.abort()
    }
  }

  tell(event: Parameters<ChannelUser['tell']>[0], about: object): void {
    if (event === 'message') {
      const { data, from } = about as { readonly data: CallMessage; readonly from: SessionId }
      this.#received(data, from)
    } else if (event === 'leave') this.#left((about as { readonly page: SessionId }).page)
    else for (const changed of this.#waits) changed.wake()
  }

  /** The node of a service may be here before its page is, and stay for a while after it. */
  #canServe({ session, functions }: ServiceInstance): boolean {
    return functions === undefined || this.#line === null || this.#isHere(session)
  }

  #isHere(page: SessionId): boolean {
    return page === this.#line?.session || this.#line?.others.some((other) => other.page === page) === true
  }

  #objectOf(service: string, { id, session, payload, functions }: ServiceInstance): unknown {
    if (functions === undefined) return payload
    const remote = (name: string): Remote => {
      return (...args) => this.#call(session, `${service}/${id}`, name, args)
    }
    return { ...(payload as object), ...Object.fromEntries(functions.map((name) => [name, remote(name)])) }
  }

  async #call(page: SessionId, id: string, name: string, args: readonly unknown[]): Promise<unknown> {
    const line = this.#line
    if (line === null) throw new KeeperError('Unsupported', NO_CALLS)
    if (!this.#isHere(page)) throw gone()
    // A page may call itself, too.
    if (page === line.session) return this.#offered(id, name)(...(args as never[]))
    const call = this.#next++
    const signals = args.flatMap((arg, at) => (arg instanceof AbortSignal ? [at] : []))
    const sent = args.map((arg) => (arg instanceof AbortSignal ? null : arg))
    this.#post(page, { kind: 'call', call, id, name, args: sent, signals })
    const over = new AbortController()
    try {
      return await new Promise((resolve, reject) => {
        this.#pending.set(call, { page, resolve, reject })
        for (const at of signals) {
          const signal = args[at] as AbortSignal
          const abort = (): void => this.#abort(page, call, at, signal.reason)
          if (signal.aborted) abort()
          else signal.addEventListener('abort', abort, { signal: over.signal })
        }
      })
    } finally {
      over.abort()
    }
  }

  #abort(page: SessionId, call: number, signal: number, reason: unknown): void {
    try {
      this.#post(page, { kind: 'abort', call, signal, reason })
    } catch {
      // The reason cannot be sent.
      this.#post(page, { kind: 'abort', call, signal, reason: new Error(String(reason)) })
    }
  }

  #post(to: SessionId, message: CallMessage): void {
    this.#line?.post(this, message, to)
  }

  #received(message: CallMessage, from: SessionId): void {
    if (message.kind === 'call') return void this.#run(message, from)
    if (message.kind === 'abort')
      return this.#signals.get(`${from} ${message.call} ${message.signal}`)?.abort(message.reason)
    const pending = this.#pending.get(message.call)
    // Only the page that was called can answer.
    if (pending?.page !== from) return
    this.#pending.delete(message.call)
    if (message.kind === 'result') return pending.resolve(message.value)
    const { code, error } = message
    pending.reject(code === null ? error : new KeeperError(code, (error as Error).message))
  }

  #offered(id: string, name: string): (...args: never[]) => unknown {
    const called = this.#offers.get(id)?.get(name)
    if (called === undefined) throw new KeeperError('NoNode', `The page does not offer the function ${name} any more.`)
    return called
  }

  async #run({ call, id, name, args, signals }: Call, from: SessionId): Promise<void> {
    const given: unknown[] = [...args]
    const keys = signals.map((at) => `${from} ${call} ${at}`)
    signals.forEach((at, index) => {
      const controller = new AbortController()
      this.#signals.set(keys[index] as string, controller)
      given[at] = controller.signal
    })
    try {
      const value = await this.#offered(id, name)(...(given as never[]))
      this.#post(from, { kind: 'result', call, value })
    } catch (error) {
      this.#fail(from, call, error)
    } finally {
      for (const key of keys) this.#signals.delete(key)
    }
  }

  #fail(to: SessionId, call: number, error: unknown): void {
    const code = error instanceof KeeperError ? error.code : null
    try {
      this.#post(to, { kind: 'error', call, error, code })
    } catch {
      // What was thrown cannot be sent.
      this.#post(to, { kind: 'error', call, error: new Error(String(error)), code })
    }
  }

  /** Also after a loss: the page joins again at once, but its answers may have been lost. */
  #left(page: SessionId): void {
    for (const [call, pending] of this.#pending) {
      if (pending.page !== page) continue
      this.#pending.delete(call)
      pending.reject(gone())
    }
    for (const [key, controller] of this.#signals) if (key.startsWith(`${page} `)) controller.abort(gone())
  }
}

const gone = (): KeeperError =>
  new KeeperError('ConnectionLoss', 'The page that offers this service is gone, or its answer may be lost.')

const NO_CALLS = 'ZooKeeper servers serve this page, and pass on no calls: use the role member or client for them.'
