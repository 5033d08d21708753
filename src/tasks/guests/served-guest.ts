import { swallow } from '../../base/debug.ts'
import type { FramePipe } from '../../base/frame-pipe.ts'
import type { Clock } from '../../client/clock.ts'
import type { Labels } from '../names.ts'
import { gainsByPrefetch } from '../records/worker-record.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import type { GuestPlan } from '../worker/attempt.ts'
import { SHARED_KEPT } from '../worker/pool-message.ts'
import type { Items, ItemsOutcome } from '../worker/run-items.ts'
import type { TaskWorker } from '../worker/task-worker.ts'
import { GivenBackError, UnfitError } from '../worker/unfit-error.ts'
import { type FromGuest, GuestChannel, type Parcel, type ToGuest } from './guest-channel.ts'
import type { GuestLink } from './guest-links.ts'
import type { GuestInfo, GuestResult } from './guest-types.ts'
import { packInput, RESULT_TEXT_BYTES_MAX, unpackResults } from './guest-values.ts'

/** Registers an ordinary worker of the queue for a guest. */
export type OpenGuestWorker = (
  handlers: ReadonlyMap<string, Handler<unknown, unknown>>,
  options: { readonly slots: number; readonly labels: Labels },
  guest: GuestPlan,
) => Promise<TaskWorker>

export interface ServedGuestParts {
  readonly id: string
  readonly clock: Clock
  readonly link: GuestLink
  /**
   * The number of slots that the invitation link can still grant. All guests of the link share this
   * object.
   */
  readonly free: { slots: number }
  readonly resultBytesMax: number
  readonly openWorker: OpenGuestWorker
  /** The application's check of a result. A falsy value or an exception refuses it. */
  readonly check: (result: GuestResult) => unknown
  /** Called when `info` has changed. */
  readonly changed: () => void
}

/** A task that the guest has not answered yet. */
interface Sent {
  readonly since: number
  /** The maximum number of results in the answer. */
  readonly count: number
  readonly resolve: (results: readonly unknown[]) => void
  readonly reject: (error: Error) => void
  readonly stopTimer: () => void
  /** `answering` from the moment an answer is announced, so that a second answer is refused. */
  state: 'waiting' | 'answering'
  /**
   * True if the run was aborted in this page, and the guest has not answered yet. The task still
   * occupies one of the guest's slots.
   */
  isAbandoned: boolean
}

const SLOTS_MAX = 16
/** The maximum number of tasks that are sent ahead (*prefetched*) for each of a guest's slots. */
const PREFETCH_MAX = 3
// Times are in milliseconds.
const HELLO_WITHIN = 10_000
const PING_EVERY = 1000
/**
 * The delay between the `bye` message and closing the connection, so that the message is delivered.
 */
const CLOSE_AFTER = 500
/**
 * The slots of a misbehaving guest stay taken for this long, which limits how fast it can rejoin.
 */
const PENALTY = 5000

/** Clamps an untrusted value to a number from 0 to `most`. */
const inRange = (value: unknown, most: number): number => Math.min(most, Math.max(0, Number(value) || 0))

/**
 * The serving page's proxy for one *guest*, an untrusted page that joined through an invitation
 * *link* and only runs tasks. It registers an ordinary worker whose handlers send the input to the
 * guest and check the answer. A guest can only answer a task that it was sent, and only once.
 *
 * Nothing that a guest does fails a task: GivenBackError returns the task to the queue, and
 * UnfitError also keeps it away from this guest.
 */
export class ServedGuest implements GuestPlan {
  readonly info: { -readonly [Field in keyof GuestInfo]: GuestInfo[Field] }
  /**
   * The guest's worker sets this callback. It is called with the number of tasks that the guest can
   * now take.
   */
  onresize: (slots: number) => void = () => undefined
  readonly #parts: ServedGuestParts
  readonly #pipe: FramePipe
  readonly #channel: GuestChannel<FromGuest, ToGuest>
  /** The unanswered tasks by *tag*, the number that identifies a run in messages. */
  readonly #sent = new Map<unknown, Sent>()
  /**
   * The jobs whose `shared` input the guest has cached: their cache keys by job id, the most
   * recently used last. A *job* runs one handler over many items, which have that input in common.
   */
  readonly #jobs = new Map<string, number>()
  #tags = 0
  /** Moving averages of the guest's handler duration and network round trip, in milliseconds. */
  #pace: { duration: number; lag: number } | null = null
  #worker: Promise<TaskWorker | null> | null = null
  #stopTimer: () => void

  constructor(pipe: FramePipe, parts: ServedGuestParts) {
    this.#parts = parts
    this.#pipe = pipe
    this.info = {
      id: parts.id,
      link: parts.link.id,
      device: null,
      slots: 0,
      done: 0,
      refused: 0,
      failed: 0,
      ended: null,
    }
    this.#stopTimer = parts.clock.after(HELLO_WITHIN, () => void this.drop('it sent no hello in time'))
    this.#channel = new GuestChannel(pipe, {
      announced: (message, textBytes, bytes) => this.#announced(message, textBytes, bytes),
      received: (message, parcel) => this.#received(message, parcel),
      closed: (reason, isViolation) => (isViolation ? this.#punish(`it has sent ${reason}`) : void this.drop(reason)),
    })
  }

  /**
   * Disconnects the guest and returns its tasks to the queue. Resolves when its worker has closed.
   * Idempotent.
   */
  async drop(reason: string, ends?: 'revoked' | 'expired', penalty = 0): Promise<void> {
    const { clock, free, changed } = this.#parts
    if (this.info.ended === null) {
      this.info.ended = reason.slice(0, 200)
      this.#stopTimer()
      this.#channel.stop({ kind: 'bye', reason: this.info.ended, ends })
      clock.after(CLOSE_AFTER, () => this.#pipe.close())
      const release = (): void => {
        free.slots += this.info.slots
      }
      if (penalty > 0) clock.after(penalty, release)
      else release()
      this.onresize(0)
      for (const tag of [...this.#sent.keys()]) this.#take(tag).reject(new GivenBackError())
      changed()
    }
    // If closing fails, the worker's ephemeral znode is deleted when the session ends.
    await (await this.#worker)?.close({ timeout: 0 }).catch(swallow())
  }

  /** Runs a batch of a job's items on the guest. */
  async runItems(name: string, { inputs, budget }: Items, context: TaskContext): Promise<ItemsOutcome> {
    try {
      return { values: await this.#run(name, inputs, context, budget) }
    } catch (error) {
      return { values: [], failed: { error, checkpoint: undefined } }
    }
  }

  #punish(reason: string): void {
    void this.drop(reason, undefined, PENALTY)
  }

  /**
   * Vets a message before its body is read. Throws, which drops the guest, unless it is the first
   * `hello` or an answer to a pending task within the size limits.
   */
  #announced(message: FromGuest, textBytes: number, bytes: number): void {
    if (message.kind === 'hello' && this.#worker === null && bytes === 0) return
    const sent = 'tag' in message ? this.#sent.get(message.tag) : undefined
    if (sent?.state !== 'waiting' || !['done', 'failed', 'returned'].includes(message.kind))
      throw new Error('a message that was not asked for')
    const { resultBytesMax } = this.#parts
    if (textBytes > RESULT_TEXT_BYTES_MAX || bytes > resultBytesMax) {
      this.info.refused += 1
      throw new Error(`a result of ${bytes} bytes; the limits are ${resultBytesMax}, and 1 MiB of JSON`)
    }
    sent.state = 'answering'
  }

  #received(message: FromGuest, parcel: Parcel): void {
    if (message.kind === 'hello') return this.#welcome(message)
    const results = message.kind === 'done' ? unpackResults(parcel) : null
    const { count, since } = this.#sent.get(message.tag) as Sent
    if (results !== null && !(results.length >= 1 && results.length <= count))
      throw new Error('the wrong number of results')
    const why = message.kind === 'failed' && typeof message.message === 'string' ? message.message.slice(0, 200) : ''
    if (message.kind === 'done') this.#measure(this.#parts.clock.now() - since, message)
    const sent = this.#take(message.tag)
    this.#offer()
    if (results !== null) return sent.resolve(results)
    if (message.kind === 'returned') return sent.reject(new GivenBackError())
    this.info.failed += 1
    this.#parts.changed()
    sent.reject(new UnfitError(`its guest has failed: ${why}`))
  }

  /** Answers `hello`: grants slots, registers the guest's worker and starts the pings. */
  #welcome({ names, slots: asked, device }: Extract<FromGuest, { readonly kind: 'hello' }>): void {
    const { clock, link, free, openWorker, changed } = this.#parts
    // The task names that the link allows and the guest has handlers for.
    const common = link.tasks.filter((name) => Array.isArray(names) && names.includes(name))
    const slots = Math.min(free.slots, Math.floor(inRange(asked, SLOTS_MAX)))
    if (common.length === 0) return void this.drop(`it has no handler for ${link.tasks.join(' or ')}`)
    if (slots === 0) return void this.drop('all slots of its link are taken')
    free.slots -= slots
    Object.assign(this.info, { slots, device: typeof device === 'string' ? device.slice(0, 64) : null })
    const handlerOf =
      (name: string): Handler<unknown, unknown> =>
      async (input, context) =>
        (await this.#run(name, [input], context))[0]
    const handlers = new Map(common.map((name) => [name, handlerOf(name)]))
    this.#worker = openWorker(handlers, { slots, labels: link.labels }, this).catch(swallow(null))
    const gone = (): void => void this.drop('the serving page takes no tasks any more')
    void this.#worker.then((worker) => worker?.ended).then(gone, gone)
    this.#channel.send({ kind: 'welcome', slots })
    const ping = (): void => {
      this.#stopTimer = clock.after(PING_EVERY, ping)
      this.#channel.ping()
    }
    this.#stopTimer()
    ping()
    changed()
  }

  /**
   * Sends the inputs to the guest, and resolves with the checked results. With a time `budget` (in
   * milliseconds), the inputs are a batch. The guest may then stop early, so there may be fewer
   * results than inputs.
   */
  async #run(
    name: string,
    inputs: readonly unknown[],
    context: TaskContext,
    budget?: number,
  ): Promise<readonly unknown[]> {
    const { link, check, changed } = this.#parts
    if (this.info.ended !== null) throw new GivenBackError()
    const results = await this.#ask(name, inputs, context, budget)
    for (const [at, result] of results.entries()) {
      let why = 'a result that `check` has refused'
      try {
        if (
          await check({ name, input: inputs[at], result, shared: context.shared, link: link.id, labels: link.labels })
        )
          continue
      } catch (error) {
        why += `: ${String(error)}`
      }
      this.info.refused += 1
      changed()
      this.#punish(`it has sent ${why}`)
      throw new GivenBackError()
    }
    this.info.done += results.length
    changed()
    return results
  }

  /**
   * Sends a task to the guest, and resolves with its unchecked results. If the run is aborted, the
   * guest is asked to stop, but the task keeps its slot until the guest answers.
   */
  #ask(name: string, inputs: readonly unknown[], context: TaskContext, budget?: number): Promise<readonly unknown[]> {
    const { clock, link } = this.#parts
    const { signal, attempt, index } = context
    signal.throwIfAborted()
    const parcel = packInput(inputs)
    const job = index === undefined ? undefined : { key: this.#share(context), index, budget }
    const tag = ++this.#tags
    return new Promise((resolve, reject) => {
      const stopTimer = clock.after(link.timeout, () => this.#punish(`it has held a task for ${link.timeout} ms`))
      const sent: Sent = {
        since: clock.now(),
        count: inputs.length,
        resolve,
        reject,
        stopTimer,
        state: 'waiting',
        isAbandoned: false,
      }
      this.#sent.set(tag, sent)
      const abandon = (): void => {
        if (!this.#sent.has(tag)) return
        sent.isAbandoned = true
        this.#channel.send({ kind: 'abort', tag })
        this.#offer()
        reject(signal.reason)
      }
      signal.addEventListener('abort', abandon, { once: true })
      this.#channel.send({ kind: 'run', tag, name, attempt, job }, parcel)
    })
  }

  /**
   * Sends the job's `shared` value to the guest unless it is cached there, and returns its cache
   * key. The key is a counter, so that the guest does not learn the job's id.
   */
  #share({ id, shared }: TaskContext): number {
    const jobs = this.#jobs
    const job = id.slice(0, id.lastIndexOf(':'))
    const known = jobs.get(job)
    const key = known ?? ++this.#tags
    jobs.delete(job)
    jobs.set(job, key)
    if (known !== undefined) return key
    const [oldest] = jobs.size > SHARED_KEPT ? jobs : []
    jobs.delete(oldest?.[0] ?? '')
    this.#channel.send({ kind: 'shared', key, forget: oldest?.[1] }, packInput(shared))
    return key
  }

  /** Removes a pending task and stops its timeout. */
  #take(tag: unknown): Sent {
    const sent = this.#sent.get(tag) as Sent
    this.#sent.delete(tag)
    sent.stopTimer()
    return sent
  }

  /**
   * Updates `#pace` from an answer that took `elapsed` milliseconds. The guest reports its
   * handler's time (`busy`) and how long it had the task (`held`). Both are clamped, so a lying
   * guest gains at most the largest prefetch.
   */
  #measure(elapsed: number, { busy, held }: { readonly busy: number; readonly held: number }): void {
    const [duration, lag] = [Math.max(1, inRange(busy, elapsed)), elapsed - inRange(held, elapsed)]
    const pace = this.#pace ?? { duration, lag }
    this.#pace = { duration: pace.duration + (duration - pace.duration) / 4, lag: pace.lag + (lag - pace.lag) / 4 }
  }

  /**
   * Resizes the worker's slots, with enough prefetch that the guest has its next task when it
   * finishes one.
   */
  #offer(): void {
    const [{ slots, ended }, pace] = [this.info, this.#pace]
    if (ended !== null) return
    const ahead = pace !== null && gainsByPrefetch(pace) ? Math.min(PREFETCH_MAX, pace.lag / pace.duration) : 0
    const abandoned = [...this.#sent.values()].filter(({ isAbandoned }) => isAbandoned).length
    this.onresize(Math.max(0, slots + Math.ceil(slots * ahead) - abandoned))
  }
}
