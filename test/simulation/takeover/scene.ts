import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { TIMES } from '../../../src/base/limits.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import type { StateChange } from '../../../src/replica/api.ts'
import type { ReplicaServer } from '../../../src/sessions/orders.ts'
import { Server } from '../../../src/sessions/server.ts'
import { bootstrapLock, claimedBy, offerPrefix } from '../../../src/storage/names.ts'
import type { PeerLink } from '../../../src/transport/peer-link.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import type { Peer } from '../../../src/zab/peer.ts'
import { Checkers } from '../checkers.ts'
import { type DiskState, emptyDisk, recover } from '../disk.ts'
import { Network } from '../network.ts'
import { Node } from '../node.ts'
import { NumberServer } from '../number-server.ts'
import { SyncingServer } from '../syncing-server.ts'
import { Violation } from '../violation.ts'
import { checksumCipher } from '../witness/checksum-cipher.ts'
import { LogServer } from '../witness/log-server.ts'
import { PageAtServer } from '../witness/page.ts'
import type { ServerPath } from '../witness/server-path.ts'
import { WitnessDisks } from '../witness/witness-disks.ts'
import { World } from '../world.ts'
import { SimulatedLocks } from './web-locks.ts'
import { TabWorker, type WorkerListener } from './worker.ts'

export const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId

export interface Device {
  readonly browser: string
  readonly locks: SimulatedLocks
  readonly disks: DiskState[]
}

export interface Tab {
  readonly name: string
  readonly device: Device
  /** True if the tab does not offer its logs, as if they had journals. */
  readonly offersNoLog: boolean
  isHidden: boolean
  isStopped: boolean
  /** True if its last worker has ended to get a better log. */
  continuesWait?: boolean
  /** Null while the tab is closed, or between two workers. */
  worker: TabWorker | null
}

/** The tabs of one or more devices, their links, and what must hold after each event. */
export class Scene {
  readonly world: World
  readonly tabs: Tab[] = []
  readonly marks = new Map<string, number>()
  readonly lines: string[] = []
  /** The tabs that have no link to any other. */
  readonly isolated = new Set<Tab>()
  /** The pairs of tabs that have no link, by `pairOf`. */
  readonly apart = new Set<string>()
  /** Called when a tab has taken a step at which it may be stopped. */
  stepTaken: (tab: Tab, step: 'lock' | 'write') => void = () => undefined
  /** Called with the id of a worker that has woken just before its eviction, or has missed a probe. */
  evictedWhileRunning: (worker: string) => void = () => undefined
  /** Returns true if a running worker does not answer a probe in time. */
  isAnswerMissed: () => boolean = () => false
  readonly #devices = new Map<string, Device>()
  readonly #witnesses = new WitnessDisks()
  readonly #checkers = new Checkers(
    () => [...[...this.#devices.values()].flatMap(({ disks }) => disks), ...this.#witnesses.disks.values()],
    () =>
      this.workers.flatMap(({ node, adopted }) =>
        [node?.replica ?? [], ...adopted.keys()].flat().map(({ peer }) => peer),
      ),
  )
  readonly #network: Network
  readonly #voters: 1 | 3
  readonly #hasSessions: boolean
  readonly #path: ServerPath | null
  /** The ends of the link between two workers, by their ids. */
  readonly #links = new Map<string, { readonly workers: readonly TabWorker[]; readonly ends: PeerLink[] }>()
  /** The highest zxid that any replica had applied when each `sync` was requested, by its tag. */
  readonly #asked: Zxid[] = [0 as Zxid]
  #applied = 0 as Zxid
  /** The former owners that have slept through their eviction. */
  readonly #sleepers = new Set<Node>()
  readonly #stoppedAt = new Map<Tab, number>()
  readonly #nodeOfEnd = new WeakMap<PeerLink, Node>()
  #ids = 0
  #broken: unknown = null

  /** With `sessions`, the replicas run the product's server, and pages start their workers. */
  constructor(seed: number, kind: 'numbers' | 'vote at a server' | 'sessions') {
    const world = new World(seed, seed % 2 === 1)
    this.world = world
    this.#voters = world.random('shape').pick([1, 3, 3] as const)
    this.#network = new Network(world, 1, world.random('shape').pick([1, 5, 20]))
    this.#hasSessions = kind === 'sessions'
    this.#path = kind === 'vote at a server' ? this.#startServer() : null
    this.#dial()
  }

  get workers(): TabWorker[] {
    return this.tabs.flatMap(({ worker }) => worker ?? [])
  }

  get committed(): number {
    return this.#checkers.committed
  }

  readonly say = (line: string): void => void this.lines.push(`${String(this.world.now).padStart(6)} ${line}`)

  readonly count = (name: string): void => void this.marks.set(name, (this.marks.get(name) ?? 0) + 1)

  breaks(cause: unknown): void {
    this.#broken ??= cause
  }

  /** Lets time pass until the condition holds. Returns false if it does not in time. */
  async until(ms: number, holds = (): boolean => false): Promise<boolean> {
    await this.world.run(this.world.now + ms, () => this.#check() || holds())
    if (this.#broken !== null) throw this.#broken
    return holds()
  }

  /** Checks every running replica, also a former owner. Returns true if a rule is broken. */
  #check(): boolean {
    for (const { worker } of this.tabs) {
      if (!worker?.node?.replica || worker.frozen) continue
      this.#checkers.afterEvent(worker.node.replica.peer, worker.node.options.disk)
      for (const [{ peer }, disk] of worker.adopted) this.#checkers.afterEvent(peer, disk)
    }
    return this.#broken !== null
  }

  addTab(browser: string, offersNoLog: boolean): Tab {
    const name = `${browser}${this.tabs.length}`
    const tab: Tab = {
      name,
      device: this.#device(browser),
      offersNoLog,
      isHidden: false,
      isStopped: false,
      worker: null,
    }
    this.tabs.push(tab)
    return tab
  }

  /** Starts the tab's worker unless it has one. `page` replaces it when its replica has ended. */
  open(tab: Tab, page: WorkerListener | null = null): TabWorker {
    if (tab.worker !== null) return tab.worker
    tab.worker = new TabWorker(this, tab, `${tab.name}.${++this.#ids}`, page)
    if (tab.isStopped) tab.worker.stop()
    return tab.worker
  }

  close(tab: Tab): void {
    tab.worker?.terminate()
    tab.worker = null
  }

  /** Replaces a worker whose replica has ended, as its page does. */
  restart(worker: TabWorker): void {
    this.world.after(this.world.random('restarts').int(1, 200), worker, () => {
      this.close(worker.tab)
      this.open(worker.tab)
    })
  }

  hide(tab: Tab, isHidden: boolean): void {
    tab.isHidden = isHidden
    tab.worker?.node?.hide(isHidden)
  }

  stop(tab: Tab): void {
    if (tab.isStopped) return
    this.say(`stop ${tab.name}`)
    if (tab.worker?.node?.lull) this.count('stopped-in-a-lull')
    tab.isStopped = true
    tab.worker?.stop()
    const node = tab.worker?.node
    const since = this.world.now
    const watch = (): void => {
      if (!node?.frozen || this.#stoppedAt.get(tab) !== since) return
      if (tab.worker?.opened.get(node.options.disk) === node.options.disk.incarnation)
        this.world.after(250, null, watch)
      else this.#sleepers.add(node)
    }
    this.#stoppedAt.set(tab, since)
    this.world.after(TIMES.clockGap + 1, null, watch)
  }

  wake(tab: Tab): void {
    if (!tab.isStopped) return
    this.say(`wake ${tab.name}`)
    tab.isStopped = false
    tab.worker?.wake()
  }

  /** True if the user must close this stopped tab: it has a log that it does not offer, or opens one. */
  makesOthersWait({ worker, device, offersNoLog }: Tab): boolean {
    const held = worker === null ? [] : device.locks.heldBy(worker)
    const logs = held.flatMap((name) => claimedBy(name) ?? [])
    const offers = (log: (typeof logs)[number]): boolean => held.some((name) => name.startsWith(offerPrefix(log)))
    return offersNoLog || held.includes(bootstrapLock('takeover')) || !logs.every(offers)
  }

  /** Returns the tag of a new `sync`. */
  nextSync(): number {
    return this.#asked.push(this.#applied) - 1
  }

  newDisk(device: Device): DiskState {
    const id = ([...this.#devices.values()].flatMap(({ disks }) => disks).length + 1) as ReplicaId
    const founding = id === 1 ? bootstrapEntries(ENSEMBLE, id, [makeZxid(0, 1), makeZxid(0, 2)], 2) : []
    const disk = emptyDisk(ENSEMBLE, id, founding)
    device.disks.push(disk)
    return disk
  }

  startNode(
    worker: TabWorker,
    disk: DiskState,
    isOwner: (() => Promise<boolean>) | undefined,
    changed: (state: StateChange) => void,
  ): Node {
    const { tab } = worker
    let page: PageAtServer | null = null
    const node: Node = new Node({
      ...{ world: this.world, disk, isOwner, checkers: this.#checkers, marks: this.marks, voters: this.#voters },
      ...{ recordedLog: null, truth: null, lies: false, lasting: false, phone: false, deployedAt: 0 },
      ...{ snapshotEvery: 50, historyEntriesMax: 20_000, observersMax: 8, handoverAfterHidden: 3000 },
      diskFaults: { latency: this.world.random('disks').pick([1, 3, 15]), stall: 0, failure: 0 },
      browser: tab.device.browser,
      lulls: true,
      onWrite: () => this.stepTaken(tab, 'write'),
      makeServer: () => (this.#hasSessions ? new Server() : this.#syncingServer(worker.id)),
      onBroken: (cause) => this.breaks(cause),
      listener: {
        changed: (state) => {
          this.say(`${worker.id} as ${disk.replica} is ${state.role}, voters ${state.electorate}`)
          page?.changed(state)
          changed(state)
        },
        notLeading: () => page?.wake(),
        delivered: () => page?.wake(),
        ended: () => {
          this.say(`${worker.id} has ended: ${node.ended}`)
          if (node.ended?.startsWith('StorageFailed')) this.count('fenced')
          if (worker.page === null) this.restart(worker)
          else worker.page.ended()
        },
      },
    })
    node.hidden = tab.isHidden
    node.start()
    if (this.#path !== null)
      page = new PageAtServer(node, {
        ...{ ensemble: ENSEMBLE, path: this.#path, cipher: checksumCipher(), partBytes: 16_384, gainBytes: 50_000 },
        ...{ makeServer: () => new NumberServer(), count: this.count, say: this.say },
        setAside: () => this.breaks(new Violation('I2', `${worker.id} has set its history aside`)),
      })
    return node
  }

  /** Returns the server of an adopted replica, whose deliveries are checked like the others'. */
  checkedServer(disk: DiskState, peer: () => Readonly<Peer>): ReplicaServer {
    const checkers = this.#checkers
    const server: ReplicaServer = this.#hasSessions ? new Server() : new NumberServer()
    const { committed } = recover(disk)
    let position = 0
    const check = (zxid: Zxid, bytes: Uint8Array): void => {
      position =
        zxid <= committed
          ? checkers.replayed(disk, position, zxid, bytes)
          : checkers.delivered(peer(), position, zxid, bytes)
    }
    const { apply, applyConfig, restore } = server
    return Object.assign(server, {
      apply: (zxid: Zxid, txn: Uint8Array) => {
        check(zxid, txn)
        return apply.call(server, zxid, txn)
      },
      applyConfig: (zxid: Zxid, text = '') => {
        check(zxid, new TextEncoder().encode(text))
        return applyConfig.call(server, zxid, text)
      },
      restore: (zxid: Zxid, chunks: readonly Uint8Array[]) => {
        position = checkers.positionAfter(zxid)
        restore.call(server, zxid, chunks)
      },
    })
  }

  /** O1. */
  #syncingServer(name: string): SyncingServer {
    const server = new SyncingServer()
    server.onApplied = (zxid) => {
      if (zxid > this.#applied) this.#applied = zxid
    }
    server.onSync = (tag) => {
      this.count('synced')
      if (server.applied < (this.#asked[tag] ?? 0))
        this.breaks(new Violation('O1', `${name} has old data after a sync`))
    }
    return server
  }

  #device(browser: string): Device {
    const device = this.#devices.get(browser) ?? { browser, locks: new SimulatedLocks(this.world), disks: [] }
    this.#devices.set(browser, device)
    device.locks.onsteal = (name, victim) => {
      const identity = claimedBy(name)
      if (identity === null) return
      this.say(`${victim.id} loses ${identity.replica}`)
      if (!victim.frozen) {
        this.count('evicted-while-running')
        this.evictedWhileRunning(victim.id)
      }
      if (!device.locks.heldBy(victim).some((lock) => lock.startsWith(offerPrefix(identity))))
        this.breaks(new Violation('O3', `${victim.id} is evicted from ${identity.replica}, which it has not offered`))
    }
    return device
  }

  #startServer(): ServerPath {
    const { world } = this
    const url = 'wss://one/'
    const server = new LogServer({
      url,
      world,
      processes: 1,
      damage: new WeakMap(),
      limits: { perEnsemble: 1e9, inAll: 1e9, reserve: 100_000 },
      stored: (before, after) => {
        if (after.records.at(-1) !== before.records.at(-1)) this.#witnesses.stored(after)
      },
      broken: (cause) => this.breaks(cause),
    })
    return {
      world,
      urls: [url],
      at: () => server,
      latency: () => 1 + world.random('server').exp(5),
      reaches: () => true,
    }
  }

  #mayLink({ tab: a }: TabWorker, { tab: b }: TabWorker): boolean {
    return !this.isolated.has(a) && !this.isolated.has(b) && !this.apart.has(pairOf(a, b))
  }

  /** Links workers instead of identities, so that a former owner keeps its links. */
  #dial(): void {
    const workers = this.workers.filter(({ node }) => node?.alive)
    for (const [key, { workers: pair, ends }] of this.#links) {
      const [a, b] = pair as [TabWorker, TabWorker]
      if (workers.includes(a) && workers.includes(b) && this.#mayLink(a, b)) continue
      if (ends.length < 2 && workers.includes(a) && workers.includes(b)) continue
      this.#links.delete(key)
      for (const end of ends) {
        end.close('cut')
        this.world.after(0, this.#nodeOfEnd.get(end) ?? null, () => end.onclose?.('cut', false))
      }
    }
    for (const [at, a] of workers.entries()) for (const b of workers.slice(at + 1)) this.#link(a, b)
    this.world.after(this.world.random('mesh').int(50, 300), null, () => this.#dial())
  }

  #link(a: TabWorker, b: TabWorker): void {
    const key = `${a.id} ${b.id}`
    const [one, other] = [a.node, b.node] as [Node, Node]
    if (this.#links.has(key) || a.frozen || b.frozen || one.id === other.id || !this.#mayLink(a, b)) return
    // A handshake refuses an incarnation below one that is linked.
    const isOutdated = (from: Node, to: Node): boolean =>
      (to.replica?.peer.links.get(from.id)?.about.incarnation ?? 0) > from.about.incarnation
    if (isOutdated(one, other) || isOutdated(other, one)) return
    const link = { workers: [a, b], ends: [] as PeerLink[] }
    this.#links.set(key, link)
    this.#network.connect(one, other, (station, end) => {
      const node = station as Node
      const { send, close } = end
      link.ends.push(end)
      this.#nodeOfEnd.set(end, node)
      end.send = (messages) => {
        // A leader holds a batch back briefly for a quiet follower, and so may send it late.
        const isNew = messages.some(({ kind }) => kind !== 'proposal' && kind !== 'commit')
        if (this.#sleepers.has(node) && isNew)
          this.breaks(new Violation('O2', `a former owner of ${node.id} wakes, and sends ${messages[0]?.kind}`))
        send.call(end, messages)
      }
      end.close = (reason) => {
        if (this.#links.get(key) === link) this.#links.delete(key)
        close.call(end, reason)
      }
      node.linkOpened(end)
    })
  }
}

export const pairOf = (a: Tab, b: Tab): string => [a.name, b.name].sort().join()
