import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import { refuse } from '../../client/arguments.ts'
import type { Clock } from '../../client/clock.ts'
import { checkOptions, type WrongNames, warn } from '../../client/known-options.ts'
import { checkInteger } from '../../task-model/names.ts'
import { errorOf, failureOf, isFinal, lacksTempSpace, textOf } from '../../task-model/records/failure.ts'
import type { Handler, SetupOptions, TaskContext } from '../../task-model/task-types.ts'
import { isDeliberate, SetupError } from '../unfit-error.ts'
import type { Call, CallContext } from './executor.ts'
import type { FailedSetup } from './pool-message.ts'

const SETUP: WrongNames<SetupOptions> = { key: 'name id', timeout: 'limit loadTimeout' }
// Times are in milliseconds.
const TIMEOUT_DEFAULT = 300_000
/** The longest delay of a timer, about 25 days. `Infinity` stands for it. */
const TIMEOUT_MAX: number = 2 ** 31 - 1
/** A load waits this long for earlier values to be released, so that it can reuse their memory. */
const RELEASE_WAIT_MAX = 1000

interface SetupCall
  extends Pick<Call, 'name' | 'job' | 'beginSetup' | 'loadsItself'>,
    Partial<Pick<Call, 'allowBlocking'>> {
  /** The setups that have failed, perhaps in another runner, and must not be loaded yet. */
  readonly failedSetups?: readonly FailedSetup[] | undefined
}

interface Setup {
  readonly id: string
  readonly job: string | undefined
  readonly key: string | undefined
  readonly value: Promise<unknown>
  readonly release: () => Promise<unknown>
  isLoaded: boolean
  /** Set once `value` has rejected. */
  failure?: { readonly error: unknown }
  /** The reference count: one for the cache, and one for each call by a running handler. */
  references: number
}

/** Implements `context.setup` for the handlers of one thread. */
export class Setups {
  readonly #clock: Clock
  /** The values by job, handler and key. */
  readonly #cache = new Map<string, Setup>()
  /**
   * The failed loads whose error a handler has passed on, by the same ids. Until `tryAgain`,
   * later runs get that error too, so that they do not each begin a download.
   */
  #failed = new Map<string, Setup>()
  #released: Promise<unknown> = Promise.resolve()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Calls the handler with `setup` in its context. Its values are kept until it has settled.
   * Rejects with SetupError if the handler passes on the error of a load.
   */
  async run(
    handler: Handler<unknown, unknown>,
    call: SetupCall,
    input: unknown,
    context: CallContext,
  ): Promise<unknown> {
    const used: Setup[] = []
    // A run that outlasts `tryAgain` must not bring an old error back.
    const failed = this.#failed
    let hasKeyless = false
    let isOver = false
    const setup = async (load: () => unknown, release?: (value: unknown) => unknown, options: SetupOptions = {}) => {
      const { key, timeout: limit = TIMEOUT_DEFAULT } = checkOptions(options, SETUP)
      if (typeof load !== 'function') throw refuse('load', 'must be a function that returns the value')
      if (release !== undefined && typeof release !== 'function')
        throw refuse('release', 'must be a function or undefined: the options come third')
      if (key !== undefined && typeof key !== 'string') throw refuse('key', 'must be a string')
      const timeout = checkInteger('timeout', limit, 1, TIMEOUT_MAX, TIMEOUT_MAX)
      if (isOver) throw refuse('setup', 'must be called before the handler returns')
      context.signal.throwIfAborted()
      if (key === undefined && hasKeyless)
        throw refuse('key', 'is needed for a second setup: pass { key } as the third argument')
      hasKeyless ||= key === undefined
      const id = JSON.stringify([call.job, call.name, key])
      for (;;) {
        const cached = this.#cache.get(id) ?? (call.loadsItself ? undefined : failed.get(id))
        const allowed = cached?.isLoaded || cached?.failure ? undefined : call.allowBlocking?.(timeout)
        const known = call.failedSetups?.find((one) => one.key === (key ?? ''))
        const loadWhenAllowed = () =>
          known ? Promise.reject(errorOf(known.failure)) : Promise.resolve(allowed).then(() => load())
        const one = cached ?? this.#load({ id, job: call.job, key }, timeout, loadWhenAllowed, release)
        const isOwn = cached === undefined || used.includes(one)
        one.references++
        used.push(one)
        if (one.isLoaded) return one.value
        try {
          return await unlessAborted(one.value, context.signal).finally(call.beginSetup(timeout, key ?? ''))
        } catch (error) {
          // Another task's load may have failed because of that task's input.
          if (isOwn || !call.loadsItself || isOver || context.signal.aborted) throw error
        }
      }
    }
    try {
      return await handler(input, Object.assign(context, { setup: setup as TaskContext['setup'] }))
    } catch (error) {
      const one = used.find(({ failure }) => failure !== undefined && failure.error === error)
      if (one === undefined || isFinal(error)) throw error
      // These errors have rules of their own, which do not lead to `tryAgain`.
      const failure = failureOf(error)
      if (isDeliberate(failure) || lacksTempSpace(failure)) throw error
      failed.set(one.id, one)
      throw new SetupError(error, one.key)
    } finally {
      isOver = true
      for (const one of used) this.#unreference(one)
    }
  }

  tryAgain(): void {
    this.#failed = new Map()
  }

  /** Releases each value of a job as soon as no handler uses it. */
  forget(job: string | undefined): void {
    for (const [id, one] of this.#cache) if (one.job === job) this.#evict(id, one)
    for (const [id, one] of this.#failed) if (one.job === job) this.#failed.delete(id)
  }

  close(): void {
    for (const [id, one] of this.#cache) this.#evict(id, one)
  }

  #load(
    { id, job, key }: Pick<Setup, 'id' | 'job' | 'key'>,
    timeout: number,
    load: () => unknown,
    release?: (value: unknown) => unknown,
  ): Setup {
    const loading = this.#released.then(load)
    const one: Setup = {
      id,
      job,
      key,
      value: this.#within(timeout, loading),
      // A value that arrives after its time limit is released, too.
      release: () => loading.then(release, swallow()),
      isLoaded: false,
      references: 1,
    }
    one.value.then(
      () => {
        one.isLoaded = true
      },
      (error: unknown) => {
        one.failure = { error }
        this.#evict(id, one)
      },
    )
    this.#cache.set(id, one)
    return one
  }

  #within(ms: number, work: Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const expire = (): void => reject(new KeeperError('Timeout', `setup took longer than its timeout of ${ms} ms`))
      void work.then(resolve, reject).then(this.#clock.after(ms, expire))
    })
  }

  #evict(id: string, one: Setup): void {
    if (this.#cache.get(id) !== one) return
    this.#cache.delete(id)
    this.#unreference(one)
  }

  #unreference(one: Setup): void {
    if (--one.references > 0) return
    // A failed setup is used again from `#failed`, and its late value must be released only once.
    one.references = Number.POSITIVE_INFINITY
    const releasing = one
      .release()
      .catch((error) => warn(`the release function of a setup has thrown: ${textOf(error)}`))
    if (!one.isLoaded) return
    this.#released = this.#within(
      RELEASE_WAIT_MAX,
      this.#released.then(() => releasing),
    ).catch(swallow())
  }
}
