import * as Comlink from 'comlink'
import { BUILD } from '../../base/build.ts'
import { SUSPEND_HOLD_MS, WORKER_EXIT_MS } from '../../base/closing-timeouts.ts'
import { abortedBySignal, KeeperError } from '../../base/errors.ts'
import { Lifetime } from '../../base/lifetime.ts'
import type { FileKeeper } from '../../files/api.ts'
import type { filesBehind } from '../../files/port.ts'
import type { Answering, Reply } from '../../replica/service/reply.ts'
import type {
  ReplicaService,
  Started,
  StartOptions,
  WaitNotice,
  WorkerEvent,
} from '../../replica/service/service-api.ts'
import type { KeeperEvents } from '../api.ts'
import { backgroundChunk } from '../lazy.ts'
import { suspendsWorkers } from '../page/leaving.ts'
import { sessionsOfOthers } from './session-marks.ts'
import { reportWait, SCRIPT_ADVICE, type WaitReason } from './start-wait.ts'

/**
 * How long a worker whose script runs may take to answer its first call, in milliseconds. One that
 * does not is not the replica's.
 */
const ANSWER_MS = 15_000

type Calls = Omit<ReplicaService, 'hello' | 'start' | 'leave'>

/** The page's side of its worker. */
export class WorkerHost {
  readonly #worker: Worker
  readonly #service: Comlink.Remote<Answering<ReplicaService>>
  /**
   * Calls the worker. Ports and channels that are arguments, or parts of one, are transferred to it
   * before the call returns. A call rejects with the KeeperError of the worker, or when that dies,
   * which Comlink does not notice by itself. Callers need not handle this: without the worker, many
   * a call has no use any more.
   */
  readonly replica: Calls = new Proxy({} as Calls, {
    get:
      (_, name: keyof Calls) =>
      (...args: readonly unknown[]) => {
        const call = this.#service[name] as unknown as (...args: readonly unknown[]) => Promise<Reply<unknown>>
        const answer = this.#settle(call(...args.map(withPorts)))
        answer.catch(() => undefined)
        return answer
      },
  })
  readonly #events = new MessageChannel()
  readonly #life = new Lifetime()
  #files: ReturnType<typeof filesBehind> | null = null
  /** Why it died. Null while it is alive, and where `leave` or `terminate` has ended it. */
  #cause: KeeperError | null = null
  #ondeath: ((error: KeeperError) => void) | null = null

  private constructor(worker: Worker) {
    this.#worker = worker
    this.#service = Comlink.wrap<Answering<ReplicaService>>(worker)
    worker.addEventListener('error', (event) => {
      // The event of a script that cannot be loaded has no message.
      this.died(
        event.message
          ? workerFailed(`It stopped with an uncaught error: ${event.message}`)
          : new WorkerUnreachable(`It could not be loaded. ${SCRIPT_ADVICE}`),
      )
    })
    worker.addEventListener('messageerror', () => this.died(workerFailed('Its answer could not be read.')))
  }

  /**
   * Starts a worker and its replica. It waits however long the script takes to load, a busy machine
   * to run it, or another tab to finish before; `late` is called with the reason. `reading` is
   * called while this browser's data is read, and at the end if it was called before. Rejects with
   * `WorkerFailed`, `UpdateNeeded`, `Aborted`, or why the replica could not start; then it has
   * terminated the worker. Events come when `onevent` is set.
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
    let waits: WaitReason = 'script'
    const stopReporting = reportWait(options.ensemble, () => waits, late)
    let timer: ReturnType<typeof setTimeout> | undefined
    let read = 0
    const receive = ({ data }: MessageEvent<WaitNotice | null>): void => {
      const said = data?.waitsForTab
      if (data?.bytesRead !== undefined) {
        read = data.bytesRead
        reading(read, false)
      } else if (said !== undefined) waits = said ? 'tab' : 'storage'
      else if (waits === 'script') timer ??= setTimeout(() => host.died(workerFailed(NO_ANSWER)), ANSWER_MS)
    }
    worker.addEventListener('message', receive)
    const abort = () => host.died(abortedBySignal(signal))
    signal?.addEventListener('abort', abort)
    // It may have aborted before, as while keys were derived.
    if (signal?.aborted) abort()
    try {
      await host.#settle(host.#service.hello(BUILD))
      clearTimeout(timer)
      waits = 'storage'
      const { port2 } = host.#events
      // There is no deadline here: storage has its own.
      const terms = { ...options, formerSessions: sessionsOfOthers() }
      const started = await host.#settle(host.#service.start(terms, Comlink.transfer(port2, [port2])))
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

  /** The files of this browser. */
  async files(): Promise<FileKeeper> {
    const { filesBehind } = await backgroundChunk()
    if (this.#files !== null) return this.#files
    const { port1, port2 } = new MessageChannel()
    const files = filesBehind(port1)
    this.#files = files
    this.replica.connectFiles(port2).catch((why: KeeperError) => files.end(why))
    return files
  }

  /**
   * The page is being left. `sent` resolves when the worker has sent all that others need to
   * continue without it. Where the page is `persisted`, the worker then ends, and other calls
   * reject with `Closed`; `ended` resolves when another worker may have its replica.
   */
  leave(
    session: string | null,
    persisted: boolean,
  ): { readonly sent: Promise<unknown>; readonly ended: Promise<void> } {
    const left = this.#service.leave(session, persisted)
    // The worker answers calls in order: this one after `leave` has sent everything.
    const sent = this.#service.hello(BUILD)
    if (!persisted) return { sent, ended: left.then(() => undefined) }
    this.#abandon(new KeeperError('Closed', 'The replica of this page has ended.'))
    if (suspendsWorkers()) {
      // This thread can learn nothing from the worker before it is stopped. What that has not sent
      // by now is missing as after a crash.
      for (const until = performance.now() + SUSPEND_HOLD_MS; performance.now() < until; );
      this.#worker.terminate()
      return { sent: Promise.resolve(), ended: Promise.resolve() }
    }
    // The browser may freeze the page and its worker before the worker is done. It continues when
    // the page is shown again.
    const late = new Promise((resolve) => {
      addEventListener('pageshow', () => setTimeout(resolve, WORKER_EXIT_MS), { once: true })
    })
    return { sent, ended: Promise.race([left, late]).then(() => this.#worker.terminate()) }
  }

  /** Ends the worker because of `error`, with which pending and later calls reject. */
  died(error: KeeperError): void {
    if (this.#life.isOver) return
    this.#cause = error
    this.#end(error)
    this.#ondeath?.(error)
  }

  /** The lock of its replica is free: the worker is gone. */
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

  /** Events wait until this is set, because a page may have to find its ensemble first. */
  set onevent(listener: (event: WorkerEvent) => void) {
    this.#events.port1.onmessage = ({ data }: MessageEvent<WorkerEvent>) => {
      if (!this.#life.isOver) listener(data)
    }
  }

  /** Ends the worker immediately; pending and later calls reject with `Closed`. */
  terminate(): void {
    if (!this.#life.isOver) this.#end(new KeeperError('Closed', 'The replica of this page has ended.'))
  }

  #end(error: KeeperError): void {
    this.#worker.terminate()
    this.#abandon(error)
  }

  #abandon(error: KeeperError): void {
    this.#events.port1.close()
    this.#life.end(error)
    this.#files?.end(error)
  }

  async #settle<T>(call: Promise<Reply<T>>): Promise<T> {
    const reply = await this.#life.within(call)
    if (reply.ok) return reply.value
    const { code, message, path } = reply.error
    throw new KeeperError(code, message, { path })
  }
}

/** Has Comlink transfer the ports and channels that an argument is or has. */
function withPorts(arg: unknown): unknown {
  if (typeof arg !== 'object' || arg === null) return arg
  const ports = [arg, ...Object.values(arg)].filter(
    (one) => one instanceof MessagePort || (typeof RTCDataChannel === 'function' && one instanceof RTCDataChannel),
  )
  return ports.length > 0 ? Comlink.transfer(arg, ports) : arg
}

/** The worker's script never ran. */
export class WorkerUnreachable extends KeeperError {
  constructor(why: string, cause?: unknown) {
    super('WorkerFailed', `The replica's worker failed. ${why}`, { cause })
  }
}

const NO_ANSWER = `Its script runs, and has not answered within ${ANSWER_MS / 1000} s: it is another one. ${SCRIPT_ADVICE}`

const workerFailed = (why: string, cause?: unknown): KeeperError =>
  new KeeperError('WorkerFailed', `The replica's worker failed. ${why}`, { cause })

/** The code of the notice that reports why the worker died. */
export const noticeCode = (error: KeeperError): KeeperEvents['notice']['code'] =>
  error.code === 'StorageFailed' || error.code === 'UpdateNeeded' || error.code === 'WrongSecret'
    ? error.code
    : 'WorkerFailed'
