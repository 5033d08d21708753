// Each instance of a service is an ephemeral node `<service>/<id>`, with its payload and the names
// of its functions as JSON. So a service can be read as a `Group`, whose members are the instances.
// The *keeper* is the page's connection to the ensemble.
//
// Imported helpers: `waitSignal` merges `timeout` and `signal` into one signal. A `WrongNames`
// table lists the valid options, each with wrong names for a "did you mean" hint.
import { swallow } from '../base/debug.ts'
import { KeeperError } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { jsonable } from '../base/jsonable.ts'
import { Opaque } from '../base/opaque.ts'
import { abortError, unlessAborted } from '../client/abort.ts'
import { refuse } from '../client/arguments.ts'
import type { WrongNames } from '../client/known-options.ts'
import { nonce, type RecipeContext, randomFraction } from '../client/retrying/context.ts'
import { checkWait, checkWhole, SIGNAL } from './arguments.ts'
import { type Calls, functionsOf, splitNames, withNames } from './calls.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'
import { checkPlainPart, fromJson, writeJson } from './json.ts'
import { Group, type Member } from './membership.ts'
import { toNodeName } from './node-name.ts'
import { keepPresent, type Presence } from './presence.ts'

export const SERVICES_ROOT = '/tk/services'

/** One page's offer of a service. */
export interface ServiceInstance {
  /** The id of the instance, unique within its service. */
  readonly id: string
  /** The JSON value that the page passed to `offer`. */
  readonly payload: unknown
  /** When the instance's node was created, in milliseconds since 1970 by the leader's clock. */
  readonly since: number
  /** The session of the offering page. In JSON it appears as `0x` and 16 hexadecimal digits. */
  readonly session: SessionId
  /** The names of the functions that can be called through `get`. Absent if there are none. */
  readonly functions?: readonly string[]
}

/**
 * The RPC proxy that `Services.get` returns for an offered object: every function returns a
 * promise.
 */
export type RemoteService<T> = {
  readonly [K in keyof T]: T[K] extends (...args: infer A) => infer R ? (...args: A) => Promise<Awaited<R>> : T[K]
}

// biome-ignore lint/suspicious/noExplicitAny: what other pages offer is only known to the caller
type AnyService = Record<string, any>

/**
 * How a {@link ServiceProvider} chooses an instance. `roundRobin` takes each in turn, `random`
 * takes any, and `sticky` keeps the same one until it is gone or marked as down.
 */
export type Strategy = 'roundRobin' | 'random' | 'sticky'

const STRATEGIES: readonly string[] = ['roundRobin', 'random', 'sticky'] satisfies Strategy[]

/** The options of `services.provider`. */
export interface ProviderOptions {
  /**
   * The load-balancing strategy.
   *
   * @defaultValue `'roundRobin'`
   */
  readonly strategy?: Strategy
  /**
   * How many `failed` calls within `downFor` milliseconds mark an instance as down. It is then not
   * chosen, unless all instances are down.
   *
   * @defaultValue 2
   */
  readonly failures?: number
  /**
   * How long an instance stays down after its last failure, in milliseconds.
   *
   * @defaultValue 30000
   */
  readonly downFor?: number
  /** Stops updating the provider's list of instances, like `close`. */
  readonly signal?: AbortSignal
}

const OFFER_OPTIONS: WrongNames<{ id?: string; signal?: AbortSignal }> = { ...SIGNAL, id: 'name instanceId' }
const PROVIDER_OPTIONS: WrongNames<ProviderOptions> = {
  ...SIGNAL,
  strategy: 'policy balance',
  failures: 'maxFailures threshold',
  downFor: 'downTime cooldown',
}

/** The options of a provider, checked and with their defaults. */
type ProviderTerms = Required<Omit<ProviderOptions, 'signal'>> & { readonly signal: AbortSignal | undefined }

/**
 * Service discovery and RPC between pages, available as `keeper.services`. Curator:
 * ServiceDiscovery.
 */
export class Services extends Opaque {
  readonly #context: RecipeContext
  readonly #calls: () => Promise<Calls>

  /**
   * `calls` loads the RPC layer, which only services with functions need.
   * @internal
   */
  constructor(context: RecipeContext, calls: () => Promise<Calls> = noCalls) {
    super()
    this.#context = context
    this.#calls = calls
  }

  /**
   * Offers an instance of the service until the returned object is closed or `signal` aborts. Each
   * new session of the page offers it again. `id` is random by default. If another session offers
   * an instance with the same id, this waits until that one is gone.
   *
   * `payload` is stored as JSON. If it has functions as its own properties, other pages can call
   * them through `get`. They cannot call methods of its class or of nested objects; a console
   * warning lists those.
   *
   * @throws `KeeperError` with `BadArguments` if JSON cannot represent the payload, as with a Date,
   * or `Aborted`.
   */
  async offer(
    service: string,
    payload: unknown,
    options: { readonly id?: string; readonly signal?: AbortSignal } = {},
  ): Promise<Presence> {
    const { signal, id: given } = checkWait(options, OFFER_OPTIONS)
    const id = given ?? nonce(this.#context.random)
    const path = `${SERVICES_ROOT}/${toNodeName('service', service)}/${toNodeName('id', id)}`
    // JSON leaves out the functions, and `functionsOf` offers them or warns.
    const json = writeJson(payload, 'payload', (part, key, holder) =>
      typeof part === 'function' ? part : checkPlainPart('payload', key, part, holder),
    )
    const functions = functionsOf(payload)
    const data = withNames(json, functions)
    // Register the functions with the RPC layer before the node announces them. `end` withdraws
    // them. The call takes its place among the offers with this id before that layer has loaded.
    const ready =
      functions.size === 0 ? undefined : this.#calls().then((calls) => calls.offer(`${service}/${id}`, functions))
    try {
      // `keepPresent` creates the ephemeral node, and recreates it in each later session.
      const terms = { isExclusive: given !== undefined, ready }
      const presence = await keepPresent(this.#context, path, data, signal === undefined ? {} : { signal }, terms)
      const end = await ready
      if (presence.signal.aborted) end?.()
      else if (end !== undefined) presence.signal.addEventListener('abort', end, { once: true })
      return presence
    } catch (error) {
      // If the layer has not loaded, there is nothing to withdraw.
      await ready?.then((withdraw) => withdraw(), swallow())
      throw error
    }
  }

  /**
   * Waits until a page offers the service, and resolves with a proxy of its payload. Functions run
   * in the offering page. Arguments and results are copied like the messages of a channel, even if
   * this page offers the service itself. If an argument is an `AbortSignal`, the function receives
   * a signal that aborts with it.
   *
   * A remote call rejects with the error that the function throws. It rejects with `ConnectionLoss`
   * if the page is gone or its reply may be lost; call `get` again to find another instance. If a
   * call is still pending one second after its signal has aborted, it rejects with the signal's
   * reason. Calls have no other time limit.
   *
   * The function has the offered object as `this`. Its error keeps properties such as `code`.
   *
   * @throws `KeeperError` with `Timeout` or `Aborted` while waiting for an offer.
   */
  async get<T extends object = AnyService>(service: string, options: WaitOptions = {}): Promise<RemoteService<T>> {
    toNodeName('service', service)
    using wait = waitSignal(this.#context.clock, options)
    const watch = (signal: AbortSignal) => this.watch(service, { signal })
    const found = this.#calls().then((calls) => calls.get(service, watch, wait.signal))
    return (await unlessAborted(found, wait.signal)) as RemoteService<T>
  }

  /**
   * Resolves with all instances of the service as the connected replica sees them, sorted by their
   * URL-encoded ids.
   */
  async instances(service: string): Promise<readonly ServiceInstance[]> {
    return (await this.#group(service).members()).map(instance)
  }

  /**
   * Yields the list of instances now and after every change. The iteration ends with `break` or
   * `signal`, and throws when the keeper has ended.
   *
   * An instance that has not changed may be the same object as in the previous list.
   */
  async *watch(
    service: string,
    options: { readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<readonly ServiceInstance[], void, undefined> {
    // The group yields the same object for a member that has not changed, so it is parsed once.
    const parsed = new WeakMap<Member, ServiceInstance>()
    const parse = (member: Member): ServiceInstance => {
      const result = parsed.get(member) ?? instance(member)
      parsed.set(member, result)
      return result
    }
    for await (const members of this.#group(service).watch(options)) yield members.map(parse)
  }

  /**
   * Creates a load balancer over the service's instances, and resolves when it has read them.
   *
   * @throws `KeeperError` with `BadArguments`, or `Aborted` if `signal` aborts first.
   */
  async provider(service: string, options: ProviderOptions = {}): Promise<ServiceProvider> {
    const { strategy = 'roundRobin', failures = 2, downFor = 30_000, signal } = checkWait(options, PROVIDER_OPTIONS)
    if (!STRATEGIES.includes(strategy)) throw refuse('strategy', `must be one of ${STRATEGIES.join(', ')}`)
    if (failures !== Number.POSITIVE_INFINITY) checkWhole(failures, 'failures', 1)
    if (typeof downFor !== 'number' || !(downFor >= 0)) throw refuse('downFor', 'must be milliseconds, 0 or more')
    const provider = new ServiceProvider(this.#context, { strategy, failures, downFor, signal })
    await provider.follow((signal) => this.watch(service, { signal }))
    return provider
  }

  #group(service: string): Group {
    return new Group(this.#context, service, SERVICES_ROOT)
  }
}

function instance({ id, data, since, session }: Member): ServiceInstance {
  const { payload, functions } = splitNames(fromJson(data))
  return jsonable({ id, payload, since, session, ...(functions.length === 0 ? {} : { functions }) })
}

const noCalls = (): Promise<never> =>
  Promise.reject(new KeeperError('Unsupported', 'Functions need a Keeper: this client cannot reach other pages.'))

/**
 * A client-side load balancer: it keeps an up-to-date list of one service's instances, and chooses
 * among them. Get one from {@link Services.provider}.
 */
export class ServiceProvider extends Opaque implements AsyncDisposable {
  readonly #context: RecipeContext
  readonly #strategy: Strategy
  readonly #failuresMax: number
  readonly #downFor: number
  readonly #stop = new AbortController()
  /** The times of each instance's latest failed requests, by id. */
  readonly #failures = new Map<string, number[]>()
  #instances: readonly ServiceInstance[] = []
  /** The last choice of `roundRobin`, as an index, and of `sticky`, as an id. */
  #index = -1
  #sticky: string | null = null
  #following: Promise<void> = Promise.resolve()
  /** The error that ended the watch of the instances, or null. */
  #failure: unknown = null

  /** @internal */
  constructor(context: RecipeContext, { strategy, failures, downFor, signal }: ProviderTerms) {
    super()
    this.#context = context
    this.#strategy = strategy
    this.#failuresMax = failures
    this.#downFor = downFor
    const stop = (): void => this.#stop.abort(signal?.reason)
    signal?.addEventListener('abort', stop, { signal: this.#stop.signal })
    if (signal?.aborted) stop()
  }

  /**
   * Keeps the list of instances up to date. Resolves when the first list has arrived.
   *
   * @hidden
   */
  follow(watch: (signal: AbortSignal) => AsyncIterable<readonly ServiceInstance[]>): Promise<void> {
    return new Promise((resolve, reject) => {
      const read = async (): Promise<void> => {
        for await (const all of watch(this.#stop.signal)) {
          this.#instances = all
          for (const id of this.#failures.keys()) if (!all.some((one) => one.id === id)) this.#failures.delete(id)
          resolve()
        }
      }
      // The loop ends without an error only if the signal aborts. Reject then, in case the caller
      // is still waiting for the first list.
      const ended = (): void => reject(abortError(this.#stop.signal))
      this.#following = read().then(ended, (error: unknown) => {
        this.#failure = error
        reject(error)
      })
    })
  }

  /**
   * Returns the instance to use for the next request, or null if there is none.
   *
   * @throws `KeeperError` with the error that ended the keeper, once it has ended.
   */
  pick(): ServiceInstance | null {
    if (this.#failure !== null) throw this.#failure
    const up = this.#failures.size === 0 ? this.#instances : this.#instances.filter(({ id }) => !this.#isDown(id))
    const from = up.length > 0 ? up : this.#instances
    if (from.length === 0) return null
    switch (this.#strategy) {
      case 'random':
        return from[Math.floor(randomFraction(this.#context.random) * from.length)] ?? null
      case 'sticky': {
        const same = from.find(({ id }) => id === this.#sticky)
        const chosen = same ?? from[Math.floor(randomFraction(this.#context.random) * from.length)] ?? null
        this.#sticky = chosen?.id ?? null
        return chosen
      }
      case 'roundRobin':
        this.#index = (this.#index + 1) % from.length
        return from[this.#index] ?? null
    }
  }

  /**
   * Reports that a request to the instance failed. Repeated failures mark it as down: see
   * {@link ProviderOptions.failures}.
   */
  failed(chosen: Pick<ServiceInstance, 'id'>): void {
    const now = this.#context.clock.now()
    const recent = (this.#failures.get(chosen.id) ?? []).filter((at) => now - at < this.#downFor)
    this.#failures.set(chosen.id, [...recent, now].slice(-this.#failuresMax))
  }

  /** Stops updating the list of instances. Idempotent. */
  async close(): Promise<void> {
    this.#stop.abort()
    await this.#following
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #isDown(id: string): boolean {
    const failures = this.#failures.get(id)
    if (failures === undefined) return false
    const now = this.#context.clock.now()
    const isRecent = now - (failures.at(-1) ?? 0) < this.#downFor
    if (!isRecent) this.#failures.delete(id)
    return isRecent && failures.length >= this.#failuresMax
  }
}
