import * as Comlink from 'comlink'
import { BUILD } from '../base/build.ts'
import { FREEZE_HOLD_MS, SUSPEND_HOLD_MS, WORKER_EXIT_MS } from '../base/closing-timeouts.ts'
import { debug, swallow } from '../base/debug.ts'
import { isWebKit } from '../base/engine.ts'
import { abortedBySignal, hasCode, KeeperError } from '../base/errors.ts'
import { Lifetime } from '../base/lifetime.ts'
import { Outdated } from '../base/version.ts'
import { directPorts } from '../client/direct-ports.ts'
import type { PipePort } from '../client/port-pipe.ts'
import type { FileKeeper } from '../files/api.ts'
import type { filesBehind } from '../files/port.ts'
import { onPageEvent } from '../lifecycle/page-events.ts'
import { type Answering, type Reply, restoreError, restoreThrown } from '../replica/service/reply.ts'
import type {
  EstimateRequest,
  EventMessage,
  OfferNotice,
  ReplicaService,
  Started,
  StartOptions,
  UncaughtNotice,
  WaitNotice,
  WorkerEvent,
} from '../replica/service/service-api.ts'
import { answerProbes } from '../storage/answer-probes.ts'
import { suspendsWorkers } from './page/leaving.ts'
import { nextTurn } from './page/next-turn.ts'
import type { TabNotice, TabParts } from './parts.ts'
import { sessionsOfOthers } from './session-marks.ts'
import { reportWait, SCRIPT_ADVICE, type WaitReason } from './start-wait.ts'

/**
 * How long a running worker may take to answer its first call, in milliseconds. After that, the
 * page assumes that the worker runs the wrong script.
 */
const ANSWER_MS = 15_000
/** A tab that opens first may be frozen once its turn has taken this many milliseconds. */
const TURN_MS = 2500
/** Replaces TURN_MS once the queue has moved, because tabs that open together slow each other down. */
const BUSY_TURN_MS = 10_000

/** What the worker sends besides the answers to calls. */
type WorkerMessage = Partial<EventMessage & EstimateRequest & OfferNotice & UncaughtNotice> | null

type Calls = Omit<ReplicaService, 'hello' | 'start' | 'leave'>

/**
 * The page's handle on the Web Worker that runs its replica. It starts the worker, calls it through
 * Comlink, forwards its events, and detects its death.
 */
export class WorkerHost {
  readonly #worker: Worker
  readonly #service: Comlink.Remote<Answering<ReplicaService>>
  readonly #releaseService: () => void
  /**
   * A proxy for the worker's methods. Ports and data channels among the arguments, or their
   * properties, are transferred before the call returns.
   *
   * A call rejects with the worker's KeeperError, or when the worker dies, which Comlink does not
   * detect by itself. Callers may ignore the rejection, because many calls are pointless once the
   * worker is gone.
   */
  readonly replica: Calls = new Proxy({} as Calls, {
    get:
      (_, name: keyof Calls) =>
      (...args: readonly unknown[]) => {
        const call = this.#service[name] as unknown as (...args: readonly unknown[]) => Promise<Reply<unknown>>
        const answer = this.#settle(call(...args.map(withPorts)))
        answer.catch(swallow())
        return answer
      },
  })
  /** The events that have arrived before `onevent` was set. */
  readonly #earlyEvents: WorkerEvent[] = []
  #onevent = (event: WorkerEvent): void => void this.#earlyEvents.push(event)
  readonly #directPort: ReturnType<typeof directPorts> | null
  #directPorts = 0
  /** Ends when the worker is gone, and then rejects all pending calls. */
  readonly #life = new Lifetime()
  /** One function for each log that the worker has offered to other tabs. */
  readonly #stopAnswering: (() => void)[] = []
  #files: ReturnType<typeof filesBehind> | null = null
  /** Why the worker died. Null while it is alive, and after `leave` or `terminate` has ended it. */
  #cause: KeeperError | null = null
  #ondeath: ((error: KeeperError) => void) | null = null

  private constructor(worker: Worker) {
    this.#worker = worker
    this.#directPort = isWebKit() ? directPorts(worker) : null
    const { service, release } = serviceOf(worker)
    this.#service = service
    this.#releaseService = release
    let uncaught: Error | undefined
    worker.addEventListener('message', ({ data }: MessageEvent<WorkerMessage>) => {
      if (data?.uncaught) uncaught = restoreThrown(data.uncaught)
      const port = data?.estimateTo
      if (port)
        void navigator.storage
          .estimate()
          .catch(swallow())
          .then((result) => port.postMessage(result))
      if (this.#life.isOver) return
      // A hidden page must not answer, because it gets the probes even while it is frozen.
      if (data?.offer) this.#stopAnswering.push(answerProbes(data.offer, () => !document.hidden))
      if (data?.event) this.#onevent(data.event)
    })
    worker.addEventListener('error', (event) => {
      // The event of a script that cannot be loaded has no message.
      this.died(
        event.message
          ? workerFailed(`It stopped with an uncaught error: ${event.message}`, uncaught)
          : new WorkerUnreachable(`It could not be loaded. ${SCRIPT_ADVICE}`),
      )
    })
    worker.addEventListener('messageerror', () => this.died(workerFailed('Its answer could not be read.')))
  }

  /**
   * Starts a worker and its replica. The start has no timeout for loading the script, for a busy
   * machine, or for waiting until another tab has opened the ensemble. If it takes long, `late` is
   * called with a message that explains the wait.
   *
   * `reading` reports the bytes of stored data that have been read so far. If it was called at all,
   * it is called once more at the end, with `complete` set. Events are queued until `onevent` is
   * set.
   *
   * On failure it terminates the worker, and rejects with `WorkerFailed`, `UpdateNeeded`,
   * `Aborted`, or the error that kept the replica from starting.
   */
  static async start(
    make: () => Worker,
    options: StartOptions,
    signal: AbortSignal | undefined,
    late: (message: string) => void,
    reading: (bytes: number, complete: boolean) => void = () => undefined,
  ): Promise<[WorkerHost, Started]> {
    let worker: Worker
    try {
      worker = make()
    } catch (error) {
      throw new WorkerUnreachable(`The browser refused to make it: ${String(error)}`, error)
    }
    const host = new WorkerHost(worker)
    if (debug) worker.postMessage({ debug: true })
    let waits: WaitReason = 'script'
    let read = 0
    let quietUntil = 0
    const stopReporting = reportWait(
      options.ensemble,
      () => waits,
      late,
      () => read,
      () => quietUntil,
    )
    let timer: ReturnType<typeof setTimeout> | undefined
    // Handles the worker's reports during its start: bytes read, or whether it waits for another
    // tab. Any other message shows that its script is running, and starts the timeout for `hello`.
    const receive = ({ data }: MessageEvent<WaitNotice | null>): void => {
      const said = data?.waitsForTab
      if (said !== undefined) quietUntil = performance.now() + (quietUntil === 0 ? TURN_MS : BUSY_TURN_MS)
      if (data?.bytesRead !== undefined) {
        read = data.bytesRead
        reading(read, false)
      } else if (said !== undefined) waits = said ? 'tab' : 'storage'
      else if (waits === 'script') timer ??= setTimeout(() => host.died(workerFailed(NO_ANSWER)), ANSWER_MS)
    }
    worker.addEventListener('message', receive)
    const abort = () => host.died(abortedBySignal(signal))
    signal?.addEventListener('abort', abort)
    // The signal may have aborted already, for example while keys were being derived.
    if (signal?.aborted) abort()
    try {
      // `hello` checks that the page and the worker are the same version of the code.
      await host.#settle(host.#service.hello(BUILD))
      clearTimeout(timer)
      waits = 'storage'
      // `start` needs no timeout, because the storage operations have their own. `formerSessions`
      // lists the sessions that other pages of this browser have recorded. The replica closes those
      // whose pages are gone.
      const terms = { ...options, formerSessions: sessionsOfOthers(), isHidden: globalThis.document?.hidden }
      const started = await host.#settle(host.#service.start(terms)).catch((error: unknown) => {
        throw hasCode(error, 'UpdateNeeded') ? new Outdated(error.message) : error
      })
      if (read > 0) reading(read, true)
      return [host, started]
    } catch (error) {
      host.terminate()
      throw error
    } finally {
      clearTimeout(timer)
      stopReporting()
      worker.removeEventListener('message', receive)
      signal?.removeEventListener('abort', abort)
    }
  }

  /** Opens a channel for the page's own client. `port2` is the argument for `connectClient`. */
  clientChannel(): { readonly port1: PipePort; readonly port2: MessagePort | number } {
    if (this.#directPort === null) return new MessageChannel()
    const id = ++this.#directPorts
    return { port1: this.#directPort(id), port2: id }
  }

  /** Resolves with this browser's store of task files, which lives in the worker. */
  async files(load: TabParts['loadFiles']): Promise<FileKeeper> {
    // Even the import of a loaded chunk takes about a millisecond, so only the first calls make one.
    return this.#files ?? load().then((chunk) => this.#files ?? this.#connectFiles(chunk.filesBehind))
  }

  #connectFiles(proxyFor: typeof filesBehind): FileKeeper {
    const { port1, port2 } = new MessageChannel()
    const files = proxyFor(port1)
    this.#files = files
    this.replica.connectFiles(port2).catch((why: KeeperError) => files.end(why))
    return files
  }

  /**
   * Tells the worker that the page is being left. `sent` resolves when the worker has sent
   * everything that the other members need to continue without it. If the page is `persisted` (in
   * the back/forward cache), the worker then stops, and other calls reject with `Closed`. `ended`
   * resolves when another worker may take over the replica.
   */
  leave(
    session: string | null,
    persisted: boolean,
  ): { readonly sent: Promise<unknown>; readonly ended: Promise<void> } {
    const left = this.#service.leave(session, persisted)
    // This `hello` is only a barrier. The worker answers calls in order, so the answer shows that
    // `leave` has sent everything.
    const sent = this.#service.hello(BUILD)
    if (!persisted) return { sent, ended: left.then(() => undefined) }
    this.#abandon(new KeeperError('Closed', 'The replica of this page has ended.'))
    if (suspendsWorkers()) {
      // In the back/forward cache, this browser would suspend the worker with its Web Locks still
      // held, before any answer could arrive. So busy-wait briefly to let the worker send its last
      // messages, and then terminate it. Whatever it has not sent by then is lost, as in a crash.
      for (const until = performance.now() + SUSPEND_HOLD_MS; performance.now() < until;);
      this.#endWorker()
      return { sent: Promise.resolve(), ended: Promise.resolve() }
    }
    // The browser may freeze the page and its worker before the worker is done. The worker
    // continues when the page is shown again, so the timeout starts then.
    const late = new Promise((resolve) => {
      onPageEvent('pageshow', () => setTimeout(resolve, WORKER_EXIT_MS), { once: true })
    })
    return { sent, ended: Promise.race([left, late]).then(() => this.#endWorker()) }
  }

  /**
   * Ends the worker of a page that is being frozen, which frees its replica for other tabs. The
   * page cannot wait for an answer, so it blocks while the worker handles its last requests.
   */
  freeze(): void {
    void this.replica.freeze()
    for (const until = performance.now() + FREEZE_HOLD_MS; performance.now() < until;);
    this.terminate()
  }

  /** Ends the worker because of `error`, with which pending and later calls reject. */
  died(error: KeeperError): void {
    if (this.#life.isOver) return
    this.#cause = error
    this.#end(error)
    this.#ondeath?.(error)
  }

  /**
   * Reports that the worker is gone, which the page detects when the replica's Web Lock becomes
   * free.
   */
  vanished(): void {
    const why = "the browser ended it, or the site's storage was cleared under this page. Reload it."
    this.died(new KeeperError('WorkerFailed', `The replica's worker is gone: ${why}`))
  }

  /**
   * Called once when the worker dies, but not after `terminate`. If it has died already, this calls
   * the listener immediately.
   */
  set ondeath(listener: (error: KeeperError) => void) {
    this.#ondeath = listener
    if (this.#cause !== null) listener(this.#cause)
  }

  /**
   * The listener for the worker's events. They are queued until it is set, because a page may have
   * to find its ensemble first.
   */
  set onevent(listener: (event: WorkerEvent) => void) {
    // The owner of the listener is still being set up, so the events wait for a later task.
    nextTurn(() => {
      this.#onevent = listener
      for (const event of this.#earlyEvents.splice(0)) if (!this.#life.isOver) listener(event)
    })
  }

  /** Ends the worker immediately; pending and later calls reject with `Closed`. */
  terminate(): void {
    if (!this.#life.isOver) this.#end(new KeeperError('Closed', 'The replica of this page has ended.'))
  }

  #end(error: KeeperError): void {
    this.#endWorker()
    this.#abandon(error)
  }

  #endWorker(): void {
    this.#worker.terminate()
    this.#releaseService()
  }

  /** Stops listening to the worker and rejects all calls, without terminating it. */
  #abandon(error: KeeperError): void {
    this.#life.end(error)
    this.#files?.end(error)
    for (const stop of this.#stopAnswering) stop()
  }

  /** Unwraps a reply into its value or its KeeperError. Rejects if the worker ends first. */
  async #settle<T>(call: Promise<Reply<T>>): Promise<T> {
    const reply = await this.#life.within(call)
    if (reply.ok) return reply.value
    throw restoreError(reply.error)
  }
}

/**
 * Marks the ports and data channels in an argument, or the argument itself, for transfer by
 * Comlink.
 */
function withPorts(arg: unknown): unknown {
  if (typeof arg !== 'object' || arg === null) return arg
  const ports = [arg, ...Object.values(arg)].filter(
    (one) => one instanceof MessagePort || (typeof RTCDataChannel === 'function' && one instanceof RTCDataChannel),
  )
  return ports.length > 0 ? Comlink.transfer(arg, ports) : arg
}

/** The error for a worker whose script never ran. */
export class WorkerUnreachable extends KeeperError {
  constructor(why: string, cause?: unknown) {
    super('WorkerFailed', `The replica's worker failed. ${why}`, { cause })
  }
}

const NO_ANSWER = `Its script runs, and has not answered within ${ANSWER_MS / 1000} s: it is the wrong script. ${SCRIPT_ADVICE}`

const workerFailed = (why: string, cause?: unknown): KeeperError =>
  new KeeperError('WorkerFailed', `The replica's worker failed. ${why}`, { cause })

/** Returns the notice code for the error that killed the worker. */
export const noticeCode = (error: KeeperError): TabNotice['code'] =>
  error.code === 'StorageFailed' || error.code === 'UpdateNeeded' || error.code === 'WrongSecret'
    ? error.code
    : 'WorkerFailed'

/**
 * Returns the proxy for a worker's methods. Comlink creates a proxy with a finalizer for each
 * property access, and Chromium evicts a page from the back/forward cache if a finalizer runs there.
 * So each method's proxy is kept and reused.
 *
 * `release` removes the finalizers, once the worker is terminated. Each of them holds the worker,
 * whose listeners hold the proxies and the keeper, so nothing could be collected otherwise. Later
 * calls get no answer, as from any terminated worker.
 */
function serviceOf(worker: Worker): { service: Comlink.Remote<Answering<ReplicaService>>; release: () => void } {
  let remote: Comlink.ProxyMethods | null = Comlink.wrap(worker)
  const methods = new Map<PropertyKey, Comlink.ProxyMethods>()
  const get = (_: object, name: PropertyKey): unknown => {
    if (remote === null) return () => new Promise(() => undefined)
    return methods.get(name) ?? methods.set(name, Reflect.get(remote, name)).get(name)
  }
  const release = (): void => {
    for (const proxy of [...methods.values(), remote]) proxy?.[Comlink.releaseProxy]()
    methods.clear()
    remote = null
  }
  return { service: new Proxy({}, { get }) as Comlink.Remote<Answering<ReplicaService>>, release }
}
