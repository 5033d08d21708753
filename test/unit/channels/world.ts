import type { LinkId, ReplicaId, SessionId } from '../../../src/base/ids.ts'
import type { Endpoint } from '../../../src/channels/endpoint.ts'
import type { StateChange } from '../../../src/client/api.ts'
import { Channel } from '../../../src/keeper/channels/channel.ts'
import { RelayConnection } from '../../../src/keeper/channels/relay-connection.ts'
import { RemoteCalls } from '../../../src/keeper/channels/remote-calls.ts'
import { ChannelRelay } from '../../../src/replica/channels/relay.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import type { IntroducingLink } from '../../../src/transport/peer-link.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'
import { VirtualTime } from '../replica/virtual-time.ts'

export interface Heard {
  readonly kind: string
  readonly page?: bigint
  readonly data?: unknown
}

/** A member with its page. All members share a virtual time. */
export class Tab {
  readonly id: ReplicaId
  readonly host: ChannelRelay
  readonly page: Page
  readonly links = new Map<Tab, { readonly ends: readonly ByteChannel[]; lost: boolean }>()
  constructor(world: World, id: number) {
    this.id = id as ReplicaId
    this.host = new ChannelRelay(this.id, 1, world.time.platform(), {
      mayUse: (...asked) => world.mayUse(...asked),
    })
    this.page = new Page(world, this.host, BigInt(100 + id))
  }
}

/** What a page with this session has: one connection to the host that serves it. */
export class Page {
  readonly session: SessionId
  readonly connection: RelayConnection
  readonly calls: () => RemoteCalls
  readonly refused: string[] = []
  host: ChannelRelay
  isLeaving = false
  /** Tells whether the page is hidden. */
  view: (isHidden: boolean) => void = () => undefined
  #close: () => void = () => undefined
  #ticked: () => void = () => undefined
  #ticks: (() => void) | null = null
  #listener: (change: StateChange) => void = () => undefined
  constructor(world: World, host: ChannelRelay, session: bigint, isLimited = false) {
    this.session = session as SessionId
    this.host = host
    const sessions = {
      client: { sessionId: this.session, newestZxid: 0 },
      connected: async () => undefined,
      onState: (listener: (change: StateChange) => void) => {
        this.#listener = listener
      },
    }
    this.connection = new RelayConnection({
      sessions: sessions as never,
      clock: { now: () => world.time.now(), after: (ms, then) => world.time.after(ms + world.timersLate, then) },
      connect: async (_, ticked) => {
        const [here, there] = memoryLinkPair()
        this.#ticks ??= world.time.platform().every(250, () => this.#ticked())
        this.#ticked = ticked
        this.host.serve(there, this.session, isLimited)
        this.#close = () => there.close('test')
        return here
      },
      watchView: (tell) => {
        this.view = tell
      },
      isLeaving: () => this.isLeaving,
      refused: ({ code, message }) => void this.refused.push(`${code}: ${message}`),
    })
    let calls: RemoteCalls | null = null
    this.calls = () => {
      calls ??= new RemoteCalls(this.connection)
      return calls
    }
  }

  /** The connection breaks. */
  disconnect(): void {
    this.#close()
  }

  /** Does something to what the page knows, as only a faulty page would. */
  say(act: (endpoint: Endpoint) => void): void {
    this.connection.turn(act)
  }

  sessionEnds(): void {
    this.#listener({ state: 'lost', reason: 'test', deadline: null })
  }

  channel<M = unknown, S = unknown>(name = 'room'): Channel<M, S> & { readonly heard: Heard[] } {
    const channel = new Channel<M, S>(name, (opened) => queueMicrotask(() => opened(this.connection.open(`/${name}`))))
    const heard: Heard[] = []
    channel.addEventListener('message', ({ data, from }) => heard.push({ kind: 'message', page: from, data }))
    for (const kind of ['join', 'leave'] as const)
      channel.addEventListener(kind, ({ page, data }) => heard.push({ kind, page, data }))
    return Object.assign(channel, { heard })
  }
}

export class World {
  readonly time = new VirtualTime()
  /** How long a frame is on its way, in milliseconds. */
  latency = 1
  /** How long the processor that all pages share is busy with a frame between members. */
  frameCost = 0
  /** By how many milliseconds the timers of pages ring late. */
  timersLate = 0
  #busyUntil = 0
  /** May a page without a replica use a node? */
  mayUse: (session: SessionId, path: string) => boolean = () => true
  #links = 0

  /** How long that processor has work, with some that is new. */
  backlog(added = 0): number {
    const now = this.time.now()
    this.#busyUntil = Math.max(this.#busyUntil, now) + added
    return this.#busyUntil - now
  }

  tabs(count: number): Tab[] {
    return Array.from({ length: count }, (_, at) => new Tab(this, at + 1))
  }

  /**
   * Links two members. Returns what counts a
   * heartbeat of Zab and its answer on that link.
   */
  link(a: Tab, b: Tab): () => void {
    const state = { ends: [] as readonly ByteChannel[], lost: false }
    const schedule = (deliver: () => void): void =>
      void this.time.after(this.latency + this.backlog(this.frameCost), () => {
        if (!state.lost) deliver()
      })
    const ends = memoryLinkPair({ schedule })
    state.ends = ends
    a.links.set(b, state)
    b.links.set(a, state)
    const [here, there] = [this.#end(b, ends[0]), this.#end(a, ends[1])]
    a.host.linkOpened(here)
    b.host.linkOpened(there)
    return () => {
      for (const end of [here, there]) Object.assign(end, { sent: end.sent + 1, received: end.received + 1 })
    }
  }

  #end(peer: Tab, talk: ByteChannel): IntroducingLink {
    const id = ++this.#links as LinkId
    const further = { talk }
    const about = { incarnation: 1, browser: '' }
    return { id, peer: peer.id, about, further, sent: 0, received: 0, onclose: null } as never
  }

  /** Everyone is linked to everyone. */
  mesh(tabs: readonly Tab[]): void {
    tabs.forEach((a, at) => {
      for (const b of tabs.slice(at + 1)) this.link(a, b)
    })
  }

  /** Frames between the two are lost from now on, or no longer. */
  lose(a: Tab, b: Tab, lost: boolean): void {
    const link = a.links.get(b)
    if (link !== undefined) link.lost = lost
  }

  cut(a: Tab, b: Tab): void {
    for (const end of a.links.get(b)?.ends ?? []) end.close('cut')
    a.links.delete(b)
    b.links.delete(a)
  }

  /** The process of this tab is gone without a goodbye. */
  crash(tab: Tab): void {
    for (const other of [...tab.links.keys()]) this.cut(tab, other)
  }
}

/** The messages among what was heard. */
export const messages = (heard: readonly Heard[]): unknown[] =>
  heard.filter(({ kind }) => kind === 'message').map(({ data }) => data)
