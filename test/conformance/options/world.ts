// Assembles an ensemble from the build as `TestEnsemble` does, but with latency, devices and
// runners. Only this file uses the library's internals. Programs get a `Keeper`.
import type { FramePipe } from '../../../src/base/frame-pipe.ts'
import type { SessionHost } from '../../../src/client/hold-deadline.ts'
import type { FileKeeper, KeepOptions } from '../../../src/files/api.ts'
import type { AnyTasks, Handlers, Keeper, TaskQueue, TaskWorker } from '../../../src/index.ts'
import type { PageState } from '../../../src/task-model/queue-context.ts'
import type { PoolScope } from '../../../src/task-worker/runners/pool-message.ts'
import type { TaskQueueContext } from '../../../src/tasks/extras.ts'
import type { Build, Library } from './build.ts'
import { TIMES, Trace } from './trace.ts'
import { VirtualTime } from './virtual-time.ts'

/** Milliseconds from a page to the server. This is short, so that times show only deliberate waits. */
const LATENCY = 1

/** The library takes this many random bytes for a fraction, and more for an id. */
const FRACTION_BYTES = 4

export type Place = 'page' | 'runner'

export interface Page {
  readonly keeper: Keeper
  readonly queue: TaskQueue<AnyTasks>
  /** Starts a worker. `module` is called once for each thread. */
  work(place: Place, module: () => Handlers<AnyTasks>, slots?: number): Promise<TaskWorker>
  crash(): Promise<void>
  /** Cuts the connection for this many milliseconds, as an election does. */
  disconnect(ms: number): void
  setState(state: PageState): void
  setOffline(isOffline: boolean): void
}

export class World {
  readonly time = new VirtualTime()
  readonly trace = new Trace()
  readonly library: Library
  /** How many milliseconds it takes to store a file, to make its second copy, and to fetch it. */
  fileTimes: { readonly store: number; readonly copy: number; readonly open: number } | null = null
  /** Every random fraction of the library has this value, such as that of a backoff's jitter. */
  fraction = 0.5
  filesStored = 0
  readonly #server: InstanceType<Library['MemoryServer']>
  readonly #files: FileKeeper
  #dispatcher: InstanceType<Library['LeadersDispatcher']>
  #randomState = 1
  #pages = 0
  #stalledUntil = 0

  constructor(build: Build) {
    this.library = build(this.time, (text) => this.trace.append('logged errors', String(text)))
    this.#server = new this.library.MemoryServer(this.time)
    this.#files = new this.library.MemoryFiles()
    this.#dispatcher = this.#dispatch()
  }

  readonly #fraction = (): number => {
    this.#randomState = (Math.imul(this.#randomState, 1_664_525) + 1_013_904_223) >>> 0
    return this.#randomState / 2 ** 32
  }

  readonly #random = (into: Uint8Array): void => {
    if (into.length === FRACTION_BYTES) into.fill(this.fraction * 256)
    else into.set(into.map(() => this.#fraction() * 256))
  }

  #dispatch(): InstanceType<Library['LeadersDispatcher']> {
    const { time } = this
    const dispatcher = new this.library.LeadersDispatcher({
      clock: time,
      random: this.#random,
      wallTime: time.wallTime,
    })
    dispatcher.start(this.#server)
    return dispatcher
  }

  /** Sleeps until this many milliseconds after the program's start. */
  until(ms: number): Promise<void> {
    return this.time.sleep(ms - this.time.now())
  }

  /** Like `until`, for waits of hours. Times are exact only during their first half minute. */
  async untilMuchLater(ms: number): Promise<void> {
    await this.until(Math.min(ms, this.time.now() + 30_000))
    await this.time.idleUntil(ms)
  }

  /** Records that something happens now. */
  mark(event: string): void {
    this.trace.append(TIMES + event, Math.round(this.time.now()))
  }

  /** Holds back all frames until that time. No connection breaks. */
  stallUntil(ms: number): void {
    this.#stalledUntil = ms
  }

  /** Pauses without a leader, as while every tab is closed. */
  async shutDownFor(ms: number): Promise<void> {
    this.#dispatcher.stop()
    await this.time.sleep(ms)
    this.#dispatcher = this.#dispatch()
  }

  /** Opens a keeper. All devices read one file store, so no file is ever missing. */
  async open(device = 'laptop', role: 'member' | 'client' = 'member'): Promise<Page> {
    const { library, time: clock } = this
    const files = this.#filesOf(device)
    // No program opens a channel, so there is no relay.
    const parts = { server: this.#server, clock, files, relay: null as never }
    const backend = new library.MemoryPage({ name: 'test', id: String(++this.#pages) }, parts, () => undefined)
    let pipe: FramePipe | undefined
    let outage = Promise.resolve()
    const connect = async (): Promise<FramePipe> => {
      await outage
      pipe = await backend.connect()
      return this.#delayed(pipe)
    }
    const host = role === 'member' ? this.#sessionHost(() => sessions.state === 'connected') : undefined
    const sessions: InstanceType<Library['Sessions']> = new library.Sessions(connect, {
      clock,
      random: this.#fraction,
      keptByHost: true,
      host,
    })
    const changes = new EventTarget()
    let wakeLocks = 0
    const page = {
      state: 'visible' as PageState,
      isOffline: false,
      keepAwake: (work: Promise<unknown>) => {
        if (wakeLocks++ === 0) this.mark('the wake lock')
        void Promise.allSettled([work]).then(() => --wakeLocks === 0 && this.mark('the end of the wake lock'))
      },
      onChange: (listener: () => void, options: AddEventListenerOptions) =>
        changes.addEventListener('change', listener, options),
    }
    const context: TaskQueueContext = {
      get client() {
        return sessions.client
      },
      renewed: (signal) => sessions.connected(signal === undefined ? {} : { signal }),
      clock,
      random: this.#random,
      wallTime: clock.wallTime,
      extras: library.LOADED_EXTRAS,
      files,
      device,
      page,
    }
    const keeper: Keeper = Reflect.construct(library.Keeper, [
      { options: { ensemble: 'test' }, backend, sessions, context, notices: [], retired: new AbortController() },
    ])
    await keeper.connected()
    const queue = keeper.queue<AnyTasks>('q')
    return {
      keeper,
      queue,
      work: (place, module, slots = 1) =>
        queue.worker(place === 'page' ? module() : () => this.runner(module()), { slots }),
      crash: () => {
        const { sessionId } = keeper
        backend.cut('The page has crashed.')
        return this.#server.endSession(sessionId)
      },
      disconnect: (ms) => {
        outage = clock.sleep(ms)
        pipe?.close()
      },
      setState: (state) => {
        page.state = state
        changes.dispatchEvent(new Event('change'))
      },
      setOffline: (isOffline) => {
        page.isOffline = isOffline
        changes.dispatchEvent(new Event('change'))
      },
    }
  }

  /** Stands for a member's replica, which confirms the session while its page has holds. */
  #sessionHost(isConnected: () => boolean): SessionHost {
    let stop: (() => void) | undefined
    const confirm = (): void => {
      stop = this.time.after(1000, confirm)
      if (isConnected()) host.deadline?.confirmed(0)
    }
    const host: SessionHost = {
      deadline: null,
      keepSession: (_, hasHolds) => {
        stop?.()
        if (hasHolds) stop = this.time.after(1000, confirm)
      },
    }
    return host
  }

  #filesOf(browser: string): FileKeeper {
    const files = this.#files
    const transfer = async (ms: number, total: number, { signal, onProgress }: KeepOptions = {}): Promise<void> => {
      for (const done of [total / 2, total]) {
        await this.time.sleep(ms / 2, signal)
        onProgress?.({ done, total })
      }
    }
    return {
      browser,
      store: async (content, id, options) => {
        if (this.fileTimes) await transfer(this.fileTimes.store, content.size, options)
        this.filesStored++
        return { ...(await files.store(content, id)), holders: [browser] }
      },
      copy: async (ref, options) => {
        if (this.fileTimes === null) return files.copy(ref)
        await transfer(this.fileTimes.copy, ref.size, options)
        return { browser: 'spare', lasting: true }
      },
      drop: (id) => files.drop(id),
      has: (ref) => files.has(ref),
      open: async (ref, options) => {
        if (this.fileTimes) await transfer(this.fileTimes.open, ref.size, options)
        return files.open(ref)
      },
    }
  }

  /** Adds the latency to a pipe. Frames that leave together arrive together. */
  #delayed(far: FramePipe): FramePipe {
    let last = { sentAt: 0, acts: [] as (() => void)[] }
    const later = (act: () => void): void => {
      if (last.sentAt !== this.time.now()) {
        const acts: (() => void)[] = []
        last = { sentAt: this.time.now(), acts }
        this.time.after(Math.max(LATENCY, this.#stalledUntil - this.time.now()), () => {
          for (const one of acts) one()
        })
      }
      last.acts.push(act)
    }
    const near: FramePipe = {
      send: (frame) => later(() => far.send(frame)),
      close: () => later(() => far.close()),
      onframe: null,
      onclose: null,
    }
    far.onframe = (frame) => later(() => near.onframe?.(frame))
    far.onclose = (reason) => later(() => near.onclose?.(reason))
    return near
  }

  /** Runs the build's `serveTasks` in this thread, behind messages that are cloned. */
  runner(handlers: Handlers<AnyTasks>, loadTime = 0): Worker {
    const inside = new EventTarget()
    const outside = new EventTarget()
    let isAlive = true
    const terminate = (): void => {
      isAlive = false
    }
    const postTo = (target: EventTarget) => (message: unknown) => {
      const data = structuredClone(message)
      this.time.after(0, () => isAlive && target.dispatchEvent(new MessageEvent('message', { data })))
    }
    const scope = Object.assign(inside, this.time.globals, { postMessage: postTo(outside), close: terminate })
    const serve = (): void => this.library.serveTasksIn(scope as unknown as PoolScope, handlers)
    if (loadTime === 0) serve()
    else this.time.after(loadTime, serve)
    return Object.assign(outside, { postMessage: postTo(inside), terminate }) as unknown as Worker
  }
}
