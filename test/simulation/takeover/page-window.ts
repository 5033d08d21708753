// The browser of one simulated page: its main thread, clocks, events, ports and localStorage.
import type { PipePort } from '../../../src/client/port-pipe.ts'
import type { Owner, World } from '../world.ts'
import type { Tab } from './scene.ts'
import type { Client } from './web-locks.ts'

/** The wall clock at the start of a run, as in node.ts. */
export const WALL_START = 1_800_000_000_000

/** Returns a function that delivers messages to a thread in their order. */
export function mailbox(world: World, receiver: Owner): (act: () => void) => void {
  const waiting: (() => void)[] = []
  return (act) => {
    waiting.push(act)
    world.after(0, receiver, () => waiting.shift()?.())
  }
}

/** A MessagePort. `deliver` runs a task in the thread that has it now. */
export class Port implements PipePort {
  onmessage: ((event: { readonly data: unknown }) => void) | null = null
  onmessageerror = null
  other: Port = this
  deliver: (act: () => void) => void

  constructor(deliver: Port['deliver']) {
    this.deliver = deliver
  }

  postMessage(message: unknown): void {
    const data = message instanceof ArrayBuffer ? message.slice(0) : message
    this.other.deliver(() => this.other.onmessage?.({ data }))
  }

  close(): void {
    this.onmessage = null
  }
}

/** The localStorage of one browser. Each page reads a cache, which a stopped page updates late. */
export class SharedStorage {
  readonly #stored = new Map<string, string>()
  readonly #refreshers = new Set<(key: string) => void>()

  of(post: (act: () => void) => void): Omit<Storage, 'clear'> {
    const stored = this.#stored
    const cache = new Map(stored)
    const put = (map: Map<string, string>, key: string, value: string | undefined): unknown =>
      value === undefined ? map.delete(key) : map.set(key, value)
    const write = (key: string, value: string | undefined): void => {
      put(cache, key, value)
      put(stored, key, value)
      for (const refresh of this.#refreshers) refresh(key)
    }
    this.#refreshers.add((key) => post(() => put(cache, key, stored.get(key))))
    return {
      get length() {
        return cache.size
      },
      key: (at: number) => [...cache.keys()][at] ?? null,
      getItem: (key: string) => cache.get(key) ?? null,
      setItem: write,
      removeItem: (key: string) => write(key, undefined),
    }
  }
}

export class PageWindow implements Client {
  readonly id: string
  boot = 0
  frozen = false
  readonly backlog: (() => void)[] = []
  /** Runs a task in the main thread. */
  readonly post: (act: () => void) => void
  readonly #world: World
  readonly #tab: Tab
  readonly #window = new EventTarget()
  readonly #document: EventTarget & { hidden: boolean; visibilityState: string }
  readonly #timers = new Set<number>()
  #lastTimer = 0

  constructor(world: World, tab: Tab, id: string) {
    this.#world = world
    this.#tab = tab
    this.id = id
    const post = mailbox(world, this)
    this.post = (act) => (this.boot === 0 ? post(act) : undefined)
    this.#document = Object.assign(new EventTarget(), visibility(tab.isHidden))
  }

  readonly onstep = (): void => undefined

  get isHidden(): boolean {
    return this.#document.hidden
  }

  /** Must be called in the main thread. */
  changeVisibility(isHidden: boolean): void {
    Object.assign(this.#document, visibility(isHidden)).dispatchEvent(new Event('visibilitychange'))
  }

  /** Must be called in the main thread. */
  leave(): void {
    this.#window.dispatchEvent(Object.assign(new Event('pagehide'), { persisted: false }))
  }

  /** Lets the thread run again, beginning with its overdue tasks. */
  resume(): void {
    this.frozen = false
    for (const run of this.backlog.splice(0)) this.#world.after(0, this, run)
  }

  destroy(): void {
    this.boot += 1
    this.#tab.device.locks.ended(this.id)
  }

  /** Returns the globals of a page on an Android phone. */
  globals(storage: SharedStorage, makeWorker: () => object, complain: (text: string) => void): object {
    const world = this.#world
    const { post } = this
    const random = world.random('pages')
    const clear = (id: number): void => void this.#timers.delete(id)
    return {
      document: this.#document,
      addEventListener: this.#window.addEventListener.bind(this.#window),
      removeEventListener: this.#window.removeEventListener.bind(this.#window),
      navigator: { userAgent: 'Android Chrome/150 Mobile', onLine: true, locks: this.#tab.device.locks.of(this) },
      localStorage: storage.of(post),
      indexedDB: { databases: async () => [] },
      Date: { now: () => WALL_START + world.now },
      performance: { now: () => world.now },
      setTimeout: (act: () => void, ms = 0) => this.#setTimer(act, ms, 'once'),
      setInterval: (act: () => void, ms: number) => this.#setTimer(act, ms, 'repeated'),
      clearTimeout: clear,
      clearInterval: clear,
      Math: Object.assign(Object.create(Math), { random: () => random.real() }),
      crypto: { getRandomValues: (into: Uint8Array) => Object.assign(into, random.bytes(into.length)) },
      console: { warn: complain, error: complain },
      reportError: complain,
      Worker: new Proxy(Object, { construct: makeWorker }),
      BroadcastChannel: Object,
      MessagePort: Port,
      MessageChannel: class {
        readonly port1 = new Port(post)
        readonly port2 = new Port(post)
        constructor() {
          this.port1.other = this.port2
          this.port2.other = this.port1
        }
      },
    }
  }

  #setTimer(act: () => void, ms: number, kind: 'once' | 'repeated'): number {
    const id = ++this.#lastTimer
    const fire = (): void => {
      if (!this.#timers.has(id)) return
      if (kind === 'once') this.#timers.delete(id)
      else this.#world.after(ms, this, fire)
      act()
    }
    this.#timers.add(id)
    this.#world.after(Math.ceil(ms), this, fire)
    return id
  }
}

const visibility = (hidden: boolean) => ({ hidden, visibilityState: hidden ? 'hidden' : 'visible' })
