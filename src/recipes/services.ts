import { KeeperError } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { jsonable } from '../base/jsonable.ts'
import { Opaque } from '../base/opaque.ts'
import { abortError, unlessAborted } from '../client/abort.ts'
import { refuse } from '../client/arguments.ts'
import type { WrongNames } from '../client/known-options.ts'
import { checkWait, checkWhole, SIGNAL } from './arguments.ts'
import { type Calls, functionsOf, splitNames, withNames } from './calls.ts'
import { nonce, type RecipeContext, randomFraction } from './context.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'
import { fromJson, toJson } from './json.ts'
import { Group, type Member } from './membership.ts'
import { toNodeName } from './node-name.ts'
import { keepPresent, type Presence } from './presence.ts'

export const SERVICES_ROOT = '/tk/services'

/** One offer of a service. `payload` is the JSON value that the page gave to `offer`. */
export interface ServiceInstance {
  readonly id: string
  readonly payload: unknown
  /** When its node was created: milliseconds since 1970, by the leader's clock. */
  readonly since: number
  /** The page that offers it. In JSON it is `0x` and 16 hexadecimal digits. */
  readonly session: SessionId
  /** The names of the functions that `get` returns. Left out if there are none. */
  readonly functions?: readonly string[]
}

/** What `Services.get` returns for an offered object: its functions answer with promises. */
export type RemoteService<T> = {
  readonly [K in keyof T]: T[K] extends (...args: infer A) => infer R ? (...args: A) => Promise<Awaited<R>> : T[K]
}

// biome-ignore lint/suspicious/noExplicitAny: what other pages offer is only known to the caller
type AnyService = Record<string, any>

/**
 * How a provider chooses an instance: `roundRobin` takes one after the other, `sticky` the same one
 * until it is gone or down.
 */
export type Strategy = 'roundRobin' | 'random' | 'sticky'

const STRATEGIES: readonly string[] = ['roundRobin', 'random', 'sticky'] satisfies Strategy[]

export interface ProviderOptions {
  /** Default `roundRobin`. */
  readonly strategy?: Strategy
  /**
   * After this number of `failed` calls within `downFor` milliseconds an instance is down. It is
   * not chosen then, unless all instances are down. Default 2.
   */
  readonly failures?: number
  /** How long an instance stays down after its last failure, in milliseconds. Default 30 000. */
  readonly downFor?: number
  /** Ends the updates of the provider's list, as its `close` does. */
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

/** The services that pages offer each other, by name. Curator: ServiceDiscovery. */
export class Services extends Opaque {
  readonly #context: RecipeContext
  readonly #calls: () => Promise<Calls>

  /**
   * `calls`: loads what services with functions need.
   * @internal
   */
  constructor(context: RecipeContext, calls: () => Promise<Calls> = noCalls) {
    super()
    this.#context = context
    this.#calls = calls
  }

  /**
   * Offers an instance of the service until the result is closed or `signal` aborts; each new
   * session of the page offers it again. If another session offers an instance with this id, this
   * waits until that one is gone.
   *
   * `payload` is stored as JSON. Other pages can call the functions that it has itself: see `get`.
   * A warning names the methods of its class and of nested objects, which they cannot call.
   */
  async offer(
    service: string,
    payload: unknown,
    options: { readonly id?: string; readonly signal?: AbortSignal } = {},
  ): Promise<Presence> {
    const { signal, id: given } = checkWait(options, OFFER_OPTIONS)
    const id = given ?? nonce(this.#context.random)
    const path = `${SERVICES_ROOT}/${toNodeName('service', service)}/${toNodeName('id', id)}`
    const json = toJson(payload, 'payload')
    const functions = functionsOf(payload)
    const data = withNames(json, functions)
    const end = functions.size === 0 ? null : (await this.#calls()).offer(`${service}/${id}`, functions)
    try {
      const presence = await keepPresent(this.#context, path, data, signal === undefined ? {} : { signal })
      if (end !== null) presence.signal.addEventListener('abort', end, { once: true })
      return presence
    } catch (error) {
      end?.()
      throw error
    }
  }

  /**
   * Waits until a page offers the service, and returns what it offers. Functions run in that page:
   * arguments and results are copied, as the messages of a channel, and an AbortSignal among the
   * arguments aborts there, too. A call rejects with what the function throws, or with
   * `ConnectionLoss` if the page is gone, or its answer may be lost; then `get` finds another one.
   * One second after an abort it rejects with the signal's reason; there is no other time limit for
   * calls. Values are also copied if this page offers the service. Rejects with `Timeout` or
   * `Aborted`.
   */
  async get<T extends object = AnyService>(service: string, options: WaitOptions = {}): Promise<RemoteService<T>> {
    toNodeName('service', service)
    using wait = waitSignal(this.#context.clock, options)
    const watch = (signal: AbortSignal) => this.watch(service, { signal })
    const found = this.#calls().then((calls) => calls.get(service, watch, wait.signal))
    return (await unlessAborted(found, wait.signal)) as RemoteService<T>
  }

  /** All instances of the service as this replica sees them now, sorted as by `Group.members`. */
  async instances(service: string): Promise<readonly ServiceInstance[]> {
    return (await this.#group(service).members()).map(instance)
  }

  /**
   * All instances now, and again after every change. Ends by `break` or `signal`; throws when the
   * `Keeper` has ended.
   */
  async *watch(
    service: string,
    options: { readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<readonly ServiceInstance[], void, undefined> {
    for await (const members of this.#group(service).watch(options)) yield members.map(instance)
  }

  /**
   * Resolves with an object that chooses among the service's instances, when it has read them.
   * Rejects with Aborted if `signal` aborts before.
   */
  async provider(service: string, options: ProviderOptions = {}): Promise<ServiceProvider> {
    const { strategy = 'roundRobin', failures = 2, downFor = 30_000, signal } = checkWait(options, PROVIDER_OPTIONS)
    if (!STRATEGIES.includes(strategy)) throw refuse('strategy', `must be one of ${STRATEGIES.join(', ')}`)
    checkWhole(failures, 'failures', 1)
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
  Promise.reject(new KeeperError('Unsupported', 'Functions need a Keeper: this client has no way to other pages.'))

/**
 * Chooses among the instances of one service, of which it keeps a current list. See
 * `Services.provider`.
 */
export class ServiceProvider extends Opaque implements AsyncDisposable {
  readonly #context: RecipeContext
  readonly #strategy: Strategy
  readonly #failuresMax: number
  readonly #downFor: number
  readonly #stop = new AbortController()
  readonly #failures = new Map<string, number[]>()
  #instances: readonly ServiceInstance[] = []
  #index = -1
  #sticky: string | null = null
  #following: Promise<void> = Promise.resolve()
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

  /** Keeps the list of instances current. Resolves when the first list is there. */
  follow(watch: (signal: AbortSignal) => AsyncIterable<readonly ServiceInstance[]>): Promise<void> {
    return new Promise((resolve, reject) => {
      const read = async (): Promise<void> => {
        for await (const all of watch(this.#stop.signal)) {
          this.#instances = all
          for (const id of this.#failures.keys()) if (!all.some((one) => one.id === id)) this.#failures.delete(id)
          resolve()
        }
      }
      // Without an error, the loop ends only by the signal. If the caller still waits for the first
      // list, its wait ends with this error.
      const ended = (): void => reject(abortError(this.#stop.signal))
      this.#following = read().then(ended, (error: unknown) => {
        this.#failure = error
        reject(error)
      })
    })
  }

  /**
   * The instance to use for the next request; null if there is none. Throws the error that has
   * ended the `Keeper`.
   */
  pick(): ServiceInstance | null {
    if (this.#failure !== null) throw this.#failure
    const up = this.#instances.filter(({ id }) => !this.#isDown(id))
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

  /** Reports that the instance did not answer, or answered with an error: see `failures`. */
  failed(chosen: Pick<ServiceInstance, 'id'>): void {
    const now = this.#context.clock.now()
    const recent = (this.#failures.get(chosen.id) ?? []).filter((at) => now - at < this.#downFor)
    this.#failures.set(chosen.id, [...recent, now].slice(-this.#failuresMax))
  }

  /** Ends the list's updates. Idempotent. */
  async close(): Promise<void> {
    this.#stop.abort()
    await this.#following
  }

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
